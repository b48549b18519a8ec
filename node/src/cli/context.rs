//! Named clusters, which replace addresses on the command line: `causeway context ...` and `--context NAME`.
//!
//! They are stored in a file of the user. It contains the paths of token files, but never a token.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use serde_json::json;

use crate::cli::args::context::ContextCommand;
use crate::cli::args::{ADDRESS, Format, Shared};
use crate::cli::complain;
use crate::cli::exit::{Exit, Failure};
use crate::cli::http::TlsFiles;
use crate::cli::screen::Screen;
use crate::cli::table::{Cell, Column, Table, Tone};
use crate::cli::yaml;

/// Environment variable with the path of the file.
const FILE_VARIABLE: &str = "CAUSEWAY_CONTEXTS";

/// Environment variables that correspond to `--address` and `--context`.
const ADDRESS_VARIABLE: &str = "CAUSEWAY_ADDRESS";
const CONTEXT_VARIABLE: &str = "CAUSEWAY_CONTEXT";

/// Contents of the file.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
struct Contexts {
    /// Context that is used by default.
    #[serde(skip_serializing_if = "Option::is_none")]
    current: Option<String>,
    clusters: BTreeMap<String, Context>,
}

/// Settings for reaching a cluster.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Context {
    address: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    authority_file: Option<PathBuf>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    token_file: Option<PathBuf>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    certificate_file: Option<PathBuf>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    key_file: Option<PathBuf>,
}

/// Completes the options from a context: the one of `--context`, or the current one if no address is given. So the
/// token of a cluster is never sent to the address of another one.
///
/// # Errors
/// [`Failure`] if the context is unknown or the file cannot be read.
pub fn resolved(shared: Shared) -> Result<Shared, Failure> {
    if shared.context.is_none() && shared.address.is_some() {
        return Ok(shared);
    }
    let Some(file) = file() else { return Ok(shared) };
    let contexts = read(&file)?;
    let Some(name) = shared.context.clone().or_else(|| contexts.current.clone()) else { return Ok(shared) };
    let context = contexts.clusters.get(&name).cloned().ok_or_else(|| unknown(&name, &contexts))?;
    if let Some(other) = shared.address.as_deref().filter(|typed| *typed != context.address) {
        let address = &context.address;
        return Err(Failure::usage(format!(
            "{other} and context {name}, {address}, are two places: say one of them; {ADDRESS_VARIABLE} and \
             {CONTEXT_VARIABLE} count as said"
        )));
    }
    Ok(filled(shared, context))
}

fn filled(mut shared: Shared, context: Context) -> Shared {
    shared.address = Some(context.address);
    shared.ca_file = shared.ca_file.or(context.authority_file);
    // With a certificate on the command line, the user is the one that it names, not the owner of the context's token.
    if shared.certificate_file.is_none() && shared.key_file.is_none() {
        shared.token_file = shared.token_file.or(context.token_file);
        (shared.certificate_file, shared.key_file) = (context.certificate_file, context.key_file);
    }
    shared
}

/// Executes the command.
pub fn execute(command: ContextCommand, shared: &Shared, screen: &mut Screen) -> Exit {
    done(command, shared, screen).unwrap_or_else(|failure| complain(&failure, shared.output, screen))
}

fn done(command: ContextCommand, shared: &Shared, screen: &mut Screen) -> Result<Exit, Failure> {
    let file = file().ok_or_else(|| Failure::usage(format!("name the file of contexts: {FILE_VARIABLE}")))?;
    let mut contexts = read(&file)?;
    match command {
        ContextCommand::List => {
            list(&contexts, shared.output, screen);
            return Ok(Exit::Done);
        }
        ContextCommand::Set { name } => {
            if shared.token_file.is_none() && shared.certificate_file.is_none() {
                return Err(Failure::usage(
                    "name the file with the cluster's token: --token-file FILE; so it is never sent to another one. Or \
                     your certificate: --certificate-file and --key-file",
                ));
            }
            shared.tls_files()?;
            let whole = |path: &PathBuf| std::path::absolute(path).unwrap_or_else(|_| path.clone());
            let context = Context {
                address: shared.address().to_owned(),
                authority_file: shared.ca_file.as_ref().map(whole),
                token_file: shared.token_file.as_ref().map(whole),
                certificate_file: shared.certificate_file.as_ref().map(whole),
                key_file: shared.key_file.as_ref().map(whole),
            };
            screen.line(format!("{name} is {}, and used from now on", context.address));
            contexts.clusters.insert(name.clone(), context);
            contexts.current = Some(name);
        }
        ContextCommand::Use { name } => {
            let context = contexts.clusters.get(&name).ok_or_else(|| unknown(&name, &contexts))?;
            screen.line(format!("{name}, {}, is used from now on", context.address));
            contexts.current = Some(name);
        }
        ContextCommand::Delete { name } => {
            contexts.clusters.remove(&name).ok_or_else(|| unknown(&name, &contexts))?;
            contexts.current = contexts.current.filter(|current| *current != name);
            screen.line(format!("{name} is forgotten"));
        }
    }
    write(&file, &contexts)?;
    for variable in [ADDRESS_VARIABLE, CONTEXT_VARIABLE] {
        if std::env::var_os(variable).is_some_and(|value| !value.is_empty()) {
            screen.remark(format!("{variable} is set here and counts before it"));
        }
    }
    Ok(Exit::Done)
}

fn list(contexts: &Contexts, format: Format, screen: &mut Screen) {
    if format == Format::Json {
        return screen.json(&json!(contexts));
    }
    if contexts.clusters.is_empty() {
        return screen.line("there is none; keep one with: causeway context set NAME --address URL --token-file FILE");
    }
    let mut table = Table::new(vec![Column::left("NAME"), Column::left("ADDRESS"), Column::left("TOKEN FILE")]);
    for (name, context) in &contexts.clusters {
        let is_current = contexts.current.as_ref() == Some(name);
        let shown = if is_current { Cell::toned(format!("{name} (used)"), Tone::Good) } else { name.as_str().into() };
        let token = context.token_file.as_ref().map(|file| file.display().to_string()).unwrap_or_default();
        table.row(vec![shown, context.address.as_str().into(), token.into()]);
    }
    screen.table(&table);
}

fn unknown(name: &str, contexts: &Contexts) -> Failure {
    let known: Vec<&str> = contexts.clusters.keys().map(String::as_str).collect();
    let known = if known.is_empty() { "none".to_owned() } else { known.join(", ") };
    Failure::usage(format!("there is no context {name}; known are: {known}"))
}

/// Path in an environment variable that is set and not empty.
fn path_in(variable: &str) -> Option<PathBuf> {
    std::env::var_os(variable).filter(|value| !value.is_empty()).map(PathBuf::from)
}

/// Path of the file with contexts; none if the user has no home directory.
fn file() -> Option<PathBuf> {
    let folder = || path_in("XDG_CONFIG_HOME").or_else(|| path_in("HOME").map(|home| home.join(".config")));
    path_in(FILE_VARIABLE).or_else(|| folder().map(|folder| folder.join("causeway/contexts.yaml")))
}

fn read(file: &Path) -> Result<Contexts, Failure> {
    let failed = |why: &dyn std::fmt::Display| Failure::usage(format!("{} cannot be read: {why}", file.display()));
    match std::fs::read_to_string(file) {
        Ok(text) => yaml::from_str(&text).map_err(|error| failed(&error)),
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => Ok(Contexts::default()),
        Err(error) => Err(failed(&error)),
    }
}

fn write(file: &Path, contexts: &Contexts) -> Result<(), Failure> {
    let failed = |why: &dyn std::fmt::Display| Failure::usage(format!("{} cannot be written: {why}", file.display()));
    let text = yaml::to_string(contexts).map_err(|error| failed(&error))?;
    if let Some(folder) = file.parent() {
        std::fs::create_dir_all(folder).map_err(|error| failed(&error))?;
    }
    std::fs::write(file, text).map_err(|error| failed(&error))
}

impl Shared {
    /// Address of the node.
    #[must_use]
    pub fn address(&self) -> &str {
        self.address.as_deref().unwrap_or(ADDRESS)
    }

    /// Files for a TLS connection.
    ///
    /// # Errors
    /// [`Failure`] if only one of certificate and key is given.
    pub fn tls_files(&self) -> Result<TlsFiles, Failure> {
        let user = match (&self.certificate_file, &self.key_file) {
            (Some(certificate), Some(key)) => Some((certificate.clone(), key.clone())),
            (None, None) => None,
            _ => return Err(Failure::usage("--certificate-file and --key-file belong together: name both")),
        };
        Ok(TlsFiles { authorities: self.ca_file.clone(), user })
    }
}

#[cfg(test)]
mod tests {
    use clap::Parser as _;

    use super::*;
    use crate::cli::args::Arguments;

    #[test]
    fn who_types_a_certificate_is_not_the_owner_of_the_context_s_token() {
        let context = Context {
            address: "https://a.example:7500".to_owned(),
            authority_file: None,
            token_file: Some("/x/admin-token".into()),
            certificate_file: None,
            key_file: None,
        };
        let typed = |more: &[&str]| {
            let words = ["causeway", "status"].into_iter().chain(more.iter().copied());
            filled(Arguments::try_parse_from(words).unwrap().shared, context.clone())
        };
        assert_eq!(typed(&[]).token_file, context.token_file);
        let ann = typed(&["--certificate-file", "ann.pem", "--key-file", "ann-key.pem"]);
        assert_eq!((ann.token_file, ann.address.as_deref()), (None, Some("https://a.example:7500")));
    }

    #[test]
    fn contexts_are_kept_as_they_are() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("new/contexts.yaml");
        assert_eq!(read(&file).unwrap(), Contexts::default());
        let context = Context {
            address: "https://a.example:7500".to_owned(),
            authority_file: Some("/x/ca.pem".into()),
            token_file: None,
            certificate_file: Some("/x/ann.pem".into()),
            key_file: Some("/x/ann-key.pem".into()),
        };
        let clusters = BTreeMap::from([("prod".to_owned(), context)]);
        let contexts = Contexts { current: Some("prod".to_owned()), clusters };
        write(&file, &contexts).unwrap();
        assert_eq!(read(&file).unwrap(), contexts);
        assert!(unknown("x", &contexts).to_string().contains("known are: prod"));
    }
}
