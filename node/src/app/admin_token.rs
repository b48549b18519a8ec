//! Reads the administrator's token from `node.admin_token_file`, where a platform keeps it.

use std::path::Path;

use zeroize::Zeroizing;

use crate::app::Error;

const PREFIX: &str = "cwy_";

/// Length after the prefix. The state stores only a plain hash, so a short token could be guessed from a backup.
const LENGTH: std::ops::RangeInclusive<usize> = 40..=256;

/// Reads and checks the token.
///
/// # Errors
/// [`Error::AdminToken`], which never contains the content of the file.
pub fn read(path: &Path) -> Result<Zeroizing<String>, Error> {
    let unusable = |reason: String| Error::AdminToken { reason };
    let content = causeway_certs::files::read(path).and_then(|found| found.ok_or(causeway_certs::Error::missing(path)));
    let content = content.map_err(|error| unusable(error.to_string()))?;
    let token = std::str::from_utf8(&content.bytes).unwrap_or_default().trim();
    let is_letter = |byte: u8| byte.is_ascii_alphanumeric() || b"-_".contains(&byte);
    if token.strip_prefix(PREFIX).is_some_and(|rest| LENGTH.contains(&rest.len()) && rest.bytes().all(is_letter)) {
        return Ok(Zeroizing::new(token.to_owned()));
    }
    Err(unusable(format!("{} holds no token; write cwy_ and 40 to 256 random letters or digits", path.display())))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_weak_token_is_refused_and_never_shown() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("token");
        assert!(read(&file).unwrap_err().to_string().contains("does not exist"));
        let random = "hunter2".repeat(6);
        for weak in [String::new(), "cwy_hunter2".to_owned(), random.clone(), format!("cwy_{random} {random}")] {
            std::fs::write(&file, weak).unwrap();
            let refused = read(&file).unwrap_err().to_string();
            assert!(refused.contains("holds no token") && !refused.contains("hunter2"), "{refused}");
        }
        std::fs::write(&file, format!("cwy_{random}\n")).unwrap();
        assert_eq!(*read(&file).unwrap(), format!("cwy_{random}"));
    }
}
