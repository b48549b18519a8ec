//! Reads `plain_acl.yml` of RocketMQ's access control 1.0.
//!
//! A fault names its line and quotes nothing of it: after a typing error, a secret can be part of any key or value.

use std::rc::Rc;

use causeway_api::acl_file::{AclAccount, AclFile, name_and_right};
use causeway_api::instance::SecretText;
use causeway_core::file_text::decode;
use zeroize::Zeroizing;

use super::Error;
use super::tree::{Content, Entry, Node, parse};
use crate::http::body::MAXIMUM_BODY_BYTES;

/// Maximum number of faults that are named for one file, and of files that are named.
const MOST_FAULTS: usize = 20;

/// Brokers refuse shorter access keys and secrets.
const SHORTEST_KEY: usize = 7;

/// Maximum size of the aliases of all files when they are expanded, in bytes.
const MAXIMUM_ALIAS_BYTES: usize = 8 * MAXIMUM_BODY_BYTES;

/// Name of a file, and its bytes or the reason why they are missing.
pub type NamedBytes = (String, Result<Zeroizing<Vec<u8>>, String>);

/// Reads the accounts of all files.
///
/// # Errors
/// One message with the faults of all files.
pub fn read(files: &[NamedBytes]) -> Result<AclFile, String> {
    let mut reader = Reader::new();
    let faults = files.iter().filter_map(|(name, bytes)| {
        let found = bytes.as_ref().map_or_else(|why| vec![why.clone()], |bytes| reader.file(bytes));
        (!found.is_empty()).then(|| format!("the file of users {name} cannot be read: {}", found.join("; ")))
    });
    let faults: Vec<String> = faults.take(MOST_FAULTS).collect();
    if faults.is_empty() { Ok(reader.file) } else { Err(faults.join("; ")) }
}

struct Reader {
    file: AclFile,
    faults: Vec<Error>,
    alias_bytes: usize,
}

impl Reader {
    fn new() -> Self {
        Self { file: AclFile::default(), faults: Vec::new(), alias_bytes: MAXIMUM_ALIAS_BYTES }
    }

    /// Adds a file, and returns its faults.
    fn file(&mut self, bytes: &[u8]) -> Vec<String> {
        match decode(bytes).map(|text| parse(&text, &mut self.alias_bytes)) {
            Ok(Ok(root)) => self.root(&root),
            Ok(Err(error)) => {
                self.fault(error.line, "this is not one YAML document; check indentation, quotes and repeated keys");
            }
            Err(error) => return vec![error.to_string()],
        }
        self.faults.sort_by_key(|fault| fault.line);
        self.faults.drain(..).map(|fault| fault.to_string()).collect()
    }

    fn fault(&mut self, line: usize, message: &str) {
        if self.faults.len() < MOST_FAULTS {
            self.faults.push(Error::new(line, message));
        }
    }

    fn root(&mut self, root: &Node) {
        let entries = entries(root);
        if entries.is_empty() {
            self.fault(root.line, "it has no accounts; name conf/plain_acl.yml of a broker");
        }
        for Entry { key, line, value } in entries {
            match &**key {
                "accounts" => self.list(value).iter().for_each(|account| self.account(account)),
                "globalWhiteRemoteAddresses" => {
                    let addresses: Vec<String> = self.list(value).iter().filter_map(|item| self.word(item)).collect();
                    self.file.global_white_remote_addresses.extend(addresses);
                }
                "dataVersion" => {}
                _ => self.fault(*line, "the keys here are accounts, globalWhiteRemoteAddresses and dataVersion"),
            }
        }
    }

    fn account(&mut self, node: &Node) {
        let mut unread: Vec<&Entry> = entries(node).iter().collect();
        let mut take = |key: &str| {
            let place = unread.iter().position(|entry| &*entry.key == key)?;
            Some(&*unread.remove(place).value).filter(|value| !value.is_null())
        };
        let name = take("accessKey").and_then(|value| self.word(value).map(|_| self.key(value)));
        let secret = take("secretKey").map(|value| self.key(value));
        if name.is_none() || secret.is_none() {
            self.fault(node.line, "an account needs accessKey and secretKey");
        }
        let account = AclAccount {
            secret_key: SecretText::new(secret.unwrap_or_default()),
            admin: take("admin").is_some_and(|value| self.switch(value)),
            white_remote_address: take("whiteRemoteAddress").and_then(|value| self.word(value)),
            default_topic_perm: take("defaultTopicPerm").and_then(|value| self.word(value)),
            default_group_perm: take("defaultGroupPerm").and_then(|value| self.word(value)),
            topic_perms: take("topicPerms").map(|value| self.rights(value)).unwrap_or_default(),
            group_perms: take("groupPerms").map(|value| self.rights(value)).unwrap_or_default(),
        };
        for entry in unread {
            self.fault(
                entry.line,
                "the keys of an account are accessKey, secretKey, admin, whiteRemoteAddress, defaultTopicPerm, \
                 defaultGroupPerm, topicPerms and groupPerms",
            );
        }
        if name.is_some_and(|name| self.file.accounts.insert(name, account).is_some()) {
            self.fault(node.line, "an earlier account has the same accessKey; keep the one that the brokers use");
        }
    }

    fn list<'a>(&mut self, node: &'a Node) -> &'a [Rc<Node>] {
        match &node.content {
            Content::List(items) => return items,
            _ if node.is_null() => {}
            _ => self.fault(node.line, "a list belongs here"),
        }
        &[]
    }

    /// A text that reports may show. A wrongly indented line continues the text before it, after a space.
    fn word(&mut self, node: &Node) -> Option<String> {
        let word = node.text().filter(|text| !text.trim().contains(char::is_whitespace));
        if word.is_none() {
            self.fault(node.line, "a text without spaces belongs here");
        }
        word.filter(|word| !word.is_empty() && !node.is_null()).map(str::to_owned)
    }

    fn key(&mut self, node: &Node) -> String {
        let text = node.text().unwrap_or_default();
        if text.encode_utf16().count() < SHORTEST_KEY {
            self.fault(node.line, "brokers need a text of at least 7 characters here");
        } else if matches!(node.content, Content::Plain(_)) && is_rewritten(text) {
            self.fault(node.line, "brokers may read this as a number or date; put the text that clients use in quotes");
        }
        text.to_owned()
    }

    fn switch(&mut self, node: &Node) -> bool {
        let is =
            |words: [&str; 4]| node.text().is_some_and(|text| words.iter().any(|word| word.eq_ignore_ascii_case(text)));
        let is_on = is(["true", "yes", "on", "1"]);
        if !is_on && !is(["false", "no", "off", "0"]) {
            self.fault(node.line, "true or false belongs here");
        }
        is_on
    }

    fn rights(&mut self, node: &Node) -> Vec<String> {
        let rights = self.list(node).iter().filter_map(|item| {
            let is_word = |text: &str| !text.contains(char::is_whitespace);
            let right = item.text().and_then(name_and_right).filter(|(name, right)| is_word(name) && is_word(right));
            if right.is_none() {
                self.fault(item.line, "a name and its right belong here, such as orders=PUB|SUB");
            }
            right.map(|(name, right)| format!("{name}={right}"))
        });
        rights.collect()
    }
}

fn entries(node: &Node) -> &[Entry] {
    if let Content::Map(entries) = &node.content { entries } else { &[] }
}

/// True if YAML 1.1 can make another text of a scalar without quotes: to brokers, `01234567` is 342391.
fn is_rewritten(text: &str) -> bool {
    let only = |text: &str, more: &str| text.chars().all(|letter| letter.is_ascii_digit() || more.contains(letter));
    let unsigned = text.trim_start_matches(['+', '-']);
    let is_date = only(text, "-") && text.find('-') == Some(4) && text.matches('-').count() == 2;
    let is_number = only(unsigned, "_:")
        || only(unsigned, "_.eE+-") && unsigned.replace('_', "").parse::<f64>().is_ok()
        || ["0x", "0b"].iter().any(|base| unsigned.strip_prefix(base).is_some_and(|rest| only(rest, "_abcdefABCDEF")));
    let is_kept = only(text, "") && !text.starts_with('0');
    is_date || is_number && !is_kept
}

#[cfg(test)]
mod tests {
    use super::*;

    const FILE: &str = "# 账号\nglobalWhiteRemoteAddresses:\n- 10.0.*.*\naccounts:\n- accessKey: shop-user\n  \
                        secretKey: 12345678\n  whiteRemoteAddress:\n  admin: no\n  topicPerms:\n  - orders = PUB|SUB\n";

    fn read(bytes: &[u8]) -> Result<AclFile, Vec<String>> {
        let mut reader = Reader::new();
        let faults = reader.file(bytes);
        if faults.is_empty() { Ok(reader.file) } else { Err(faults) }
    }

    #[test]
    fn a_file_is_the_same_however_it_is_saved() {
        let file = read(FILE.as_bytes()).unwrap();
        let shop = &file.accounts["shop-user"];
        assert_eq!(
            (shop.secret_key.expose(), shop.admin, &*shop.topic_perms[0]),
            ("12345678", false, "orders=PUB|SUB")
        );
        let windows = format!("\u{feff}{}", FILE.replace('\n', "\r\n"));
        let utf16 = windows.encode_utf16().flat_map(u16::to_le_bytes).collect();
        for bytes in [windows.into_bytes(), utf16] {
            assert_eq!(read(&bytes).as_ref(), Ok(&file));
        }
        let gbk = [FILE.as_bytes(), b"# \xd5\xcb\xba\xc5\n"].concat();
        assert!(read(&gbk).unwrap_err()[0].starts_with("line 11 is neither UTF-8"));
    }

    #[test]
    fn the_aliases_of_all_files_share_one_limit() {
        let text = format!("dataVersion: [&a {}{}]", "x".repeat(1024), ", *a".repeat(5_000));
        let file = |name: &str| (name.to_owned(), Ok(text.clone().into_bytes().into()));
        assert!(super::read(&[file("a.yml")]).is_ok());
        let fault = super::read(&[file("a.yml"), file("b.yml")]).unwrap_err();
        assert!(fault.starts_with("the file of users b.yml cannot be read: line 1"), "{fault}");
    }

    #[test]
    fn a_secret_that_brokers_would_rewrite_needs_quotes() {
        let with = |secret: &str| read(FILE.replace("12345678", secret).as_bytes());
        for secret in
            ["01234567", "1_000_000", "0x1234ab", "1234.5600", "12345e10", "+1234567", "2024-01-02", "12:30:45"]
        {
            assert!(with(secret).unwrap_err()[0].starts_with("line 6: brokers may read"), "{secret}");
            assert_eq!(with(&format!("'{secret}'")).unwrap().accounts["shop-user"].secret_key.expose(), secret);
        }
        for secret in ["123456789012345678901234567890", "0123abcd", "infinity", "1234-5678"] {
            assert_eq!(with(secret).unwrap().accounts["shop-user"].secret_key.expose(), secret);
        }
    }

    #[test]
    fn all_faults_are_named_by_line_and_none_is_quoted() {
        for (text, lines) in [
            ("accounts:\n- accessKey: shop-user\n  s3cret: x\n  admin: s3cret\n  topicPerms: [s3cret]\n", "2345"),
            ("accounts:\n- accessKey: shop-user\n    secretKey:s3cret\n", "22"),
            ("s3cret: 1\ns3cret: 2\n", "2"),
            ("accounts:\n- &a {accessKey: shop-user, secretKey: s3cret-1}\n- *a\n", "2"),
            ("", "1"),
        ] {
            let faults = read(text.as_bytes()).unwrap_err();
            assert_eq!(faults.iter().map(|fault| &fault[5..6]).collect::<String>(), lines, "{faults:?}");
            assert!(!faults.concat().contains("s3cret"), "{faults:?}");
        }
    }
}
