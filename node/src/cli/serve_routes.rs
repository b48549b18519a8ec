//! `causeway cluster serve-routes`: works on the data directory, because a node without a majority takes no changes.

use std::path::Path;

use crate::app::serve_routes::order;
use crate::cli::enroll::with_config;
use crate::cli::exit::{Exit, Failure};
use crate::cli::screen::Screen;

pub(super) fn execute(stop: bool, path: Option<&Path>, screen: &mut Screen) -> Exit {
    with_config(path, screen, |config, screen| {
        if config.name_server.is_none() {
            return Err(Failure::usage("this node is no name server: its configuration has no name_server.listen"));
        }
        let (name, directory) = (&config.node.name, &config.node.data_directory);
        order(directory, !stop).map_err(|error| {
            Failure::usage(format!("failed to store the order in {}: {error}", directory.display()))
        })?;
        screen.line(if stop {
            format!("{name} is told to serve only the primaries that it can confirm")
        } else {
            format!("{name} is told to serve the last known primaries until it has a majority; --stop ends that")
        });
        Ok(())
    })
}
