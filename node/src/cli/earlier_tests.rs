//! Earlier names of commands and options are still read, and mean the same.

use clap::Parser as _;

use super::args::Arguments;

fn parsed(line: &str) -> String {
    let arguments = Arguments::try_parse_from(line.split(' ')).unwrap_or_else(|error| panic!("{line}: {error}"));
    format!("{arguments:?}")
}

#[test]
fn an_earlier_name_means_the_same() {
    for (line, earlier, name) in [
        ("causeway status NAME ca.pem", "--authority-file", "--ca-file"),
        ("causeway instance add a --region r --name-server h:1 NAME h:2", "--administration", "--admin-name-server"),
        ("causeway instance update a NAME h:2 NAME h:3", "--administration", "--admin-name-server"),
        ("causeway instance update a NAME", "--no-administration", "--no-admin-name-server"),
        ("causeway instance update a NAME ca.pem", "--tls-certificate-authority-file", "--tls-ca-file"),
        ("causeway instance probe h:1 NAME ca.pem", "--tls-certificate-authority-file", "--tls-ca-file"),
        ("causeway cluster join NAME h:1", "--at", "--peer"),
        ("causeway cluster rejoin NAME h:1", "--at", "--peer"),
        ("causeway link NAME dr --with-users", "align", "sync-settings"),
        ("causeway stream NAME orders", "history", "rule-history"),
        ("causeway instance NAME a --region r", "change", "update"),
        ("causeway instance NAME a", "remove", "delete"),
        ("causeway network NAME office --path direct", "change", "update"),
        ("causeway network NAME office", "remove", "delete"),
        ("causeway stream NAME orders", "failures", "dead-letters"),
        ("causeway stream replay orders NAME", "--give-up-failing", "--discard-failing"),
        ("causeway link NAME dr --copy", "divergence", "stranded"),
        ("causeway link stranded dr NAME", "--drop", "--skip"),
        ("causeway site NAME east --copy", "divergence", "stranded"),
        ("causeway link NAME dr billing", "follow-group", "resync-group"),
        ("causeway link update dr NAME", "--exclude-none", "--no-exclude"),
        ("causeway user NAME", "who", "whoami"),
        ("causeway bus events shop NAME 2026-11-20T08:00:00Z", "--from", "--since"),
        ("causeway bus replay shop --rule paid NAME 2026-11-20T08:00:00Z", "--from", "--since"),
    ] {
        assert_eq!(parsed(&line.replace("NAME", earlier)), parsed(&line.replace("NAME", name)), "{earlier}");
    }
}
