//! Private certificate authority for the mutual TLS between nodes, stored as PEM files in one directory.
//!
//! Reading order: [`span`] (validity periods), [`subject`] (owners of certificates), [`files`], [`key`],
//! [`certificate`], [`authority`] (signing), [`survey`] (lists and checks a directory), [`trial`] (loads files as a
//! node does), [`keep`] (renews the files of one node).
//!
//! A node is identified by the DNS name `NODE.node.causeway` in its certificate; addresses prove nothing between nodes.
//! Keys are never displayed, and an authority is never replaced.

pub mod authority;
pub mod certificate;
pub mod files;
pub mod keep;
pub mod key;
pub mod span;
pub mod subject;
pub mod survey;
pub mod temporary;
pub mod trial;

use std::path::{Path, PathBuf};

use causeway_core::error_code::ErrorCode;

/// Certificate of the authority, or a bundle of several while moving to another one.
pub const AUTHORITY_FILE: &str = "ca.pem";

/// Key of the authority. Only needed to issue certificates, and does not belong on a node.
pub const AUTHORITY_KEY_FILE: &str = "ca-key.pem";

/// Error of an operation on certificates. Messages name files, never contents of keys.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The path exists, and is not overwritten.
    #[error("{path} exists already")]
    Exists { path: PathBuf },
    /// A required file or directory is missing.
    #[error("{path} does not exist")]
    Missing { path: PathBuf },
    /// The content or the permissions of a file prevent its use.
    #[error("{path} {what}")]
    Unusable {
        path: PathBuf,
        /// Predicate of the message, such as `is not a directory`.
        what: String,
    },
    /// The operating system reported an error.
    #[error("{path} cannot be {doing}: {error}")]
    System {
        path: PathBuf,
        /// Past participle of the failed action, such as `read`.
        doing: &'static str,
        error: std::io::Error,
    },
    /// Creating a key or certificate failed.
    #[error("no certificate can be made: {0}")]
    Making(String),
}

impl Error {
    #[must_use]
    pub fn code(&self) -> ErrorCode {
        match self {
            Self::Exists { .. } => ErrorCode::NameTaken,
            Self::Missing { .. } | Self::Unusable { .. } | Self::System { .. } => ErrorCode::CertificateUnusable,
            Self::Making(_) => ErrorCode::Internal,
        }
    }

    pub fn missing(path: &Path) -> Self {
        Self::Missing { path: path.to_owned() }
    }

    pub(crate) fn unusable(path: &Path, what: impl Into<String>) -> Self {
        Self::Unusable { path: path.to_owned(), what: what.into() }
    }

    fn system(path: &Path, doing: &'static str) -> impl FnOnce(std::io::Error) -> Self {
        let path = path.to_owned();
        move |error| Self::System { path, doing, error }
    }
}
