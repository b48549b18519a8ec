//! Rights as the guide for a first stream states them. Tests of rights paste its commands and accounts, so that users
//! who do the same need no others. The test of a migration runs the commands of its tutorial.

use crate::brokers::{Cluster, Credentials};

const GUIDE: &str = include_str!("../../docs/guides/first-stream.md");

/// Lines of the guide below a comment that starts with `name`, in the block that contains `word`.
fn part(word: &str, name: &str) -> &'static str {
    let block = GUIDE.split("```").find(|text| text.contains(word)).expect("the guide has the block");
    let part = block.split("\n# ").find(|part| part.starts_with(name));
    part.unwrap_or_else(|| panic!("the guide has no {name}")).split_once('\n').expect("a comment has lines").1
}

/// The user of the guide.
pub fn user() -> Credentials {
    Credentials::new("causeway", "your-secret")
}

/// Account of the user for access control 1.0.
pub fn account(name: &str) -> String {
    format!("{}\n", part("accessKey", name).trim_end())
}

/// Runs the `createAcl` commands of the guide for access control 2.0. The user has to exist.
pub fn grant(cluster: &Cluster, name: &str) {
    let commands = part("createAcl", name).lines().filter(|line| line.contains(" createAcl "));
    let commands: Vec<&str> = commands.collect();
    assert!(!commands.is_empty(), "the guide has no command for {name}");
    for command in commands {
        let words: Vec<&str> = command.split_whitespace().map(|word| word.trim_matches('\'')).collect();
        let option = |name: &str| {
            let place = words.iter().position(|word| *word == name);
            place.map_or_else(|| panic!("{command} has no {name}"), |place| words[place + 1])
        };
        assert_eq!((option("-s"), option("-d")), ("User:causeway", "Allow"), "{command}");
        let actions: Vec<&str> = option("-a").split(',').collect();
        cluster.admin().allow(&user(), &[(option("-r"), &actions)]);
    }
}

/// Commands of the migration tutorial, from the first block that contains `word`. The Chinese page has the same.
pub fn migration(word: &str) -> &'static str {
    let block = |guide: &'static str| guide.split("```").skip(1).step_by(2).find(|block| block.contains(word));
    let commands = block(include_str!("../../docs/tutorials/migrate.md"));
    assert_eq!(commands, block(include_str!("../../docs/zh/tutorials/migrate.md")));
    commands.unwrap_or_else(|| panic!("the guide has no {word}")).trim_start_matches("sh").trim()
}
