//! Apache releases that the tests run, and their differences.

use std::fmt;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub enum Version {
    /// The oldest supported release. Its access control knows no default rights.
    V4_4_0,
    V4_5_2,
    V4_7_1,
    V4_8_0,
    /// Last release that never answers an unknown request.
    V4_9_0,
    /// First 4.x release that corrects an offset beyond the end to the maximum instead of 0.
    V4_9_4,
    /// The 4.x release that most tests use.
    V4_9_7,
    V5_1_4,
    /// Fetched together with its proxy.
    V5_2_0,
    /// First line with ACL 2.0 only.
    V5_3_3,
    V5_5_0,
    V5_5_1,
}

/// Access control of a broker.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum AclGeneration {
    /// Accounts in `conf/plain_acl.yml`.
    One,
    /// Users and policies that the broker stores.
    Two,
}

impl Version {
    pub const ALL: [Self; 12] = [
        Self::V4_4_0,
        Self::V4_5_2,
        Self::V4_7_1,
        Self::V4_8_0,
        Self::V4_9_0,
        Self::V4_9_4,
        Self::V4_9_7,
        Self::V5_1_4,
        Self::V5_2_0,
        Self::V5_3_3,
        Self::V5_5_0,
        Self::V5_5_1,
    ];

    /// Version number for Maven.
    pub fn number(self) -> &'static str {
        match self {
            Self::V4_4_0 => "4.4.0",
            Self::V4_5_2 => "4.5.2",
            Self::V4_7_1 => "4.7.1",
            Self::V4_8_0 => "4.8.0",
            Self::V4_9_0 => "4.9.0",
            Self::V4_9_4 => "4.9.4",
            Self::V4_9_7 => "4.9.7",
            Self::V5_1_4 => "5.1.4",
            Self::V5_2_0 => "5.2.0",
            Self::V5_3_3 => "5.3.3",
            Self::V5_5_0 => "5.5.0",
            Self::V5_5_1 => "5.5.1",
        }
    }

    /// Project file that lists its artifacts.
    pub(super) fn project(self) -> &'static str {
        match self {
            Self::V4_4_0 => include_str!("../../brokers/apache-4.4.0.xml"),
            Self::V4_5_2 => include_str!("../../brokers/apache-4.5.2.xml"),
            Self::V4_7_1 => include_str!("../../brokers/apache-4.7.1.xml"),
            Self::V4_8_0 => include_str!("../../brokers/apache-4.8.0.xml"),
            Self::V4_9_0 => include_str!("../../brokers/apache-4.9.0.xml"),
            Self::V4_9_4 => include_str!("../../brokers/apache-4.9.4.xml"),
            Self::V4_9_7 => include_str!("../../brokers/apache-4.9.7.xml"),
            Self::V5_1_4 => include_str!("../../brokers/apache-5.1.4.xml"),
            Self::V5_2_0 => include_str!("../../brokers/apache-5.2.0.xml"),
            Self::V5_3_3 => include_str!("../../brokers/apache-5.3.3.xml"),
            Self::V5_5_0 => include_str!("../../brokers/apache-5.5.0.xml"),
            Self::V5_5_1 => include_str!("../../brokers/apache-5.5.1.xml"),
        }
    }

    /// Project file of its proxy, if tests run it. The proxy of 5.2.0 is fetched with the broker.
    pub(super) fn proxy_project(self) -> Option<&'static str> {
        match self {
            Self::V5_2_0 => Some(self.project()),
            Self::V5_3_3 => Some(include_str!("../../brokers/proxy-5.3.3.xml")),
            Self::V5_5_0 => Some(include_str!("../../brokers/proxy-5.5.0.xml")),
            _ => None,
        }
    }

    /// From 5.0 on there are arbitrary delays, topic attributes and a bind address.
    pub fn is_five(self) -> bool {
        self >= Self::V5_1_4
    }

    pub fn acl_generation(self) -> AclGeneration {
        if self >= Self::V5_3_3 { AclGeneration::Two } else { AclGeneration::One }
    }
}

impl fmt::Display for Version {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str(self.number())
    }
}
