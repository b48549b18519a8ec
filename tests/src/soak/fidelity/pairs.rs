//! Pairs of releases, and the node's connections to them.

use crate::brokers::Version;

/// One side of a pair.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Side {
    pub version: Version,
    /// True if clients connect over IPv6.
    pub ipv6: bool,
    /// True if the node connects to a proxy, by remoting.
    pub proxied: bool,
}

impl Side {
    const fn new(version: Version) -> Self {
        Self { version, ipv6: false, proxied: false }
    }

    const fn ipv6(version: Version) -> Self {
        Self { ipv6: true, ..Self::new(version) }
    }

    const fn proxied(version: Version) -> Self {
        Self { proxied: true, ..Self::new(version) }
    }

    /// The same side without a proxy: one cluster serves both.
    pub(super) fn cluster(self) -> Self {
        Self { proxied: false, ..self }
    }

    /// Instance name of this side in a role. Topic and instance names have no dots.
    pub(super) fn name(self, role: &str) -> String {
        let way = [(self.ipv6, "-ipv6"), (self.proxied, "-proxied")];
        let way: String = way.into_iter().filter_map(|(is_so, text)| is_so.then_some(text)).collect();
        format!("{role}-{}{way}", self.version.number().replace('.', "-"))
    }

    pub(super) fn shown(self) -> String {
        let way = [(self.ipv6, " over IPv6"), (self.proxied, " through a proxy")];
        let way: String = way.into_iter().filter_map(|(is_so, text)| is_so.then_some(text)).collect();
        format!("{}{way}", self.version)
    }
}

/// One stream of the suite.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Pair {
    pub source: Side,
    pub target: Side,
    /// True if each copy keeps its born timestamp on the message instead of in provenance.
    pub exact: bool,
}

impl Pair {
    pub(super) fn stream(&self) -> String {
        let mode = if self.exact { "exact" } else { "carried" };
        format!("{}-to-{}-{mode}", self.source.name("from"), self.target.name("target"))
    }
}

/// The short form: both directions between the oldest and the newest release, and to the one between.
pub fn short() -> Vec<Pair> {
    let (old, between, new) = (Side::new(Version::V4_9_7), Side::new(Version::V5_3_3), Side::new(Version::V5_5_0));
    let new_ipv6 = Side::ipv6(Version::V5_5_0);
    vec![
        Pair { source: old, target: new, exact: true },
        Pair { source: new_ipv6, target: old, exact: true },
        Pair { source: new_ipv6, target: between, exact: false },
    ]
}

/// The long form: all pairs of three releases in both modes, and an IPv6 source to each.
pub fn long() -> Vec<Pair> {
    let releases = [Version::V4_9_7, Version::V5_3_3, Version::V5_5_0];
    let mut pairs = Vec::new();
    for exact in [true, false] {
        for source in releases {
            for target in releases {
                pairs.push(Pair { source: Side::new(source), target: Side::new(target), exact });
            }
        }
    }
    let ipv6 = Side::ipv6(Version::V5_5_0);
    pairs.extend(releases.map(|target| Pair { source: ipv6, target: Side::new(target), exact: true }));
    pairs
}

/// From each release that people leave to the newest, and the way back.
pub fn migrations() -> Vec<Pair> {
    let new = Side::new(Version::V5_5_1);
    let old = [Version::V4_4_0, Version::V4_5_2, Version::V4_7_1, Version::V4_8_0, Version::V4_9_0, Version::V5_1_4];
    let both_ways = |old| {
        [(old, new), (new, old)].map(|(source, target)| [true, false].map(|exact| Pair { source, target, exact }))
    };
    old.into_iter().map(Side::new).flat_map(both_ways).flatten().collect()
}

/// To, from and between proxies of 5.5.0 and 5.3.3, with access control.
pub fn proxied() -> Vec<Pair> {
    let (source, target) = (Version::V5_5_0, Version::V5_3_3);
    vec![
        Pair { source: Side::proxied(source), target: Side::new(target), exact: true },
        Pair { source: Side::new(source), target: Side::proxied(target), exact: true },
        Pair { source: Side::proxied(source), target: Side::proxied(target), exact: false },
    ]
}
