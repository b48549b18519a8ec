//! Reads a declaration from a file with one or more documents, or from a folder of such files.

use std::collections::BTreeMap;
use std::io::Read;
use std::path::{Path, PathBuf};

use causeway_admin::http::body::MAXIMUM_BODY_BYTES;
use causeway_core::file_text::decode;
use serde::de::IgnoredAny;

use super::{Declaration, VERSION};
use crate::cli::exit::Failure;
use crate::cli::{yaml, yaml_faults};

/// Maximum size of a file: enough for a few thousand streams.
const MAXIMUM_BYTES: usize = 8 * MAXIMUM_BODY_BYTES;

/// Number of faults after which no further document is read.
const MOST_FAULTS: usize = 20;

/// Deeper folders can only be a loop of links.
const MAXIMUM_DEPTH: u8 = 16;

impl Declaration {
    /// Reads a file or a folder.
    ///
    /// # Errors
    /// [`Failure`] with all faults and their lines, or with all contradictions.
    pub fn read(path: &Path) -> Result<Self, Failure> {
        let unreadable =
            |why: &dyn std::fmt::Display| Failure::usage(format!("{} cannot be read: {why}", path.display()));
        let files = files_in(path, MAXIMUM_DEPTH).map_err(|error| unreadable(&error))?;
        if files.is_empty() {
            return Err(unreadable(&"it has no file that ends with .yaml, .yml or .json"));
        }
        let (mut all, mut faults) = (Self { version: VERSION, ..Self::default() }, Vec::new());
        for file in files {
            let name = file
                .strip_prefix(path)
                .ok()
                .filter(|_| file != path)
                .map(|name| format!("{}: ", name.display()))
                .unwrap_or_default();
            faults.extend(
                all.add_file(&file)
                    .unwrap_or_else(|error| vec![error.to_string()])
                    .into_iter()
                    .map(|fault| format!("{name}{fault}")),
            );
        }
        all.read_addresses();
        faults.extend(all.faults());
        if faults.is_empty() { Ok(all) } else { Err(unreadable(&faults.join("; "))) }
    }

    /// Returns its faults.
    fn add_file(&mut self, path: &Path) -> std::io::Result<Vec<String>> {
        let input: Box<dyn Read> =
            if path == Path::new("-") { Box::new(std::io::stdin()) } else { Box::new(std::fs::File::open(path)?) };
        let (mut bytes, limit) = (Vec::new(), u64::try_from(MAXIMUM_BYTES).unwrap_or(u64::MAX).saturating_add(1));
        if input.take(limit).read_to_end(&mut bytes)? > MAXIMUM_BYTES {
            return Ok(vec![format!("it is larger than {MAXIMUM_BYTES} bytes")]);
        }
        let (content, mut faults) = (decode(&bytes).map_err(std::io::Error::other)?, Vec::new());
        for (lines_before, text) in documents(&content) {
            let Ok(declared) = yaml::from_str::<Self>(&text) else {
                faults
                    .extend(yaml_faults::read::<Self>(&("\n".repeat(lines_before) + &text)).err().unwrap_or_default());
                if faults.len() > MOST_FAULTS {
                    break;
                }
                continue;
            };
            self.add(Self {
                sections: yaml::from_str::<BTreeMap<String, IgnoredAny>>(&text)
                    .unwrap_or_default()
                    .into_keys()
                    .collect(),
                ..declared
            });
        }
        Ok(faults)
    }

    fn add(&mut self, more: Self) {
        let Self {
            version,
            allow,
            networks,
            instances,
            links,
            sites,
            streams,
            users,
            secrets,
            connections,
            destinations,
            buses,
            rules,
            sources,
            event_streams,
            sections,
        } = more;
        if version != VERSION {
            self.version = version;
        }
        allow.into_iter().for_each(|rules| self.allow.get_or_insert_default().extend(rules));
        self.networks.extend(networks);
        self.instances.extend(instances);
        self.links.extend(links);
        self.sites.extend(sites);
        self.streams.extend(streams);
        self.users.extend(users);
        self.secrets.extend(secrets);
        self.connections.extend(connections);
        self.destinations.extend(destinations);
        self.buses.extend(buses);
        self.rules.extend(rules);
        self.sources.extend(sources);
        self.event_streams.extend(event_streams);
        self.sections.extend(sections);
    }
}

/// A file itself, or the files in and below a folder by name. Hidden ones are left out.
fn files_in(path: &Path, depth: u8) -> std::io::Result<Vec<PathBuf>> {
    if !path.is_dir() {
        return Ok(vec![path.to_owned()]);
    }
    let (mut files, depth) =
        (Vec::new(), depth.checked_sub(1).ok_or_else(|| std::io::Error::other("its folders are nested too deeply"))?);
    for entry in std::fs::read_dir(path)? {
        let entry = entry?;
        let (path, name) = (entry.path(), entry.file_name().to_string_lossy().to_ascii_lowercase());
        if !name.starts_with('.') && (path.is_dir() || [".yaml", ".yml", ".json"].iter().any(|end| name.ends_with(end)))
        {
            files.extend(files_in(&path, depth)?);
        }
    }
    files.sort();
    Ok(files)
}

/// Each document with the number of lines before it. YAML allows `---` at the start of a line for nothing else.
fn documents(text: &str) -> Vec<(usize, String)> {
    let (mut all, mut current, mut has_content) = (Vec::new(), (0, String::new()), false);
    for (number, line) in text.split_inclusive('\n').enumerate() {
        let after_mark =
            line.strip_prefix("---").filter(|rest| rest.chars().next().is_none_or(|next| next.is_ascii_whitespace()));
        if after_mark.is_some() {
            let ended = std::mem::replace(&mut current, (number, String::new()));
            all.extend(std::mem::take(&mut has_content).then_some(ended));
        }
        has_content |= after_mark.unwrap_or(line).trim_start().starts_with(|first| !"#%".contains(first));
        current.1.push_str(line);
    }
    if has_content || all.is_empty() {
        all.push(current);
    }
    all
}
