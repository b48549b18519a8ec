//! The page of results: each benchmark replaces its own part.

use std::fs;
use std::io::ErrorKind;
use std::path::Path;

use crate::scenario::markdown::grouped;

/// Writes a part of a page in place of the old one, or at the end.
pub fn put(path: &Path, part: &str, text: &str) {
    let page = match fs::read_to_string(path) {
        Ok(page) => page,
        Err(error) if error.kind() == ErrorKind::NotFound => String::new(),
        Err(error) => panic!("{}: {error}", path.display()),
    };
    fs::write(path, with_part(&page, part, text)).unwrap_or_else(|error| panic!("{}: {error}", path.display()));
}

fn with_part(page: &str, part: &str, text: &str) -> String {
    let (begin, end) = (format!("<!-- begin {part} -->\n"), format!("<!-- end {part} -->\n"));
    let text = format!("{begin}{}\n{end}", text.trim_end());
    let found = page.split_once(&begin).and_then(|(before, rest)| Some((before, rest.split_once(&end)?.1)));
    match found {
        Some((before, after)) => format!("{before}{text}{after}"),
        None if page.is_empty() => text,
        None => format!("{}\n\n{text}", page.trim_end()),
    }
}

/// The command that runs, without these options and their values.
pub fn command(hidden: &[&str]) -> String {
    written(std::env::args(), hidden)
}

fn written(arguments: impl IntoIterator<Item = String>, hidden: &[&str]) -> String {
    let mut arguments = arguments.into_iter();
    let program = arguments.next().unwrap_or_default();
    let program = Path::new(&program).file_name().unwrap_or_default().to_string_lossy();
    let package = if program == "causeway-bench" { "" } else { "causeway-tests --bin " };
    let mut out = format!("cargo run --release -p {package}{program} --");
    while let Some(argument) = arguments.next() {
        let name = argument.split('=').next().unwrap_or_default();
        if !hidden.contains(&name) {
            out = out + " " + &argument;
        } else if name == argument {
            arguments.next();
        }
    }
    out
}

/// The middle of some values.
pub fn median(values: impl IntoIterator<Item = f64>) -> f64 {
    let mut sorted: Vec<f64> = values.into_iter().collect();
    sorted.sort_by(f64::total_cmp);
    sorted.get(sorted.len() / 2).copied().unwrap_or(f64::NAN)
}

/// Processor model of this machine.
pub fn processor() -> String {
    let info = fs::read_to_string("/proc/cpuinfo").unwrap_or_default();
    let model = info.lines().find(|line| line.starts_with("model name")).and_then(|line| line.split_once(": "));
    model.map_or("unknown processor", |(_, model)| model).to_owned()
}

/// Start of a section: title, command, and the conditions.
pub fn section(title: &str, conditions: &str) -> String {
    format!("## {title}\n\n`{}`\n\n{conditions}\n\n", command(&["--report"]))
}

/// Formats a measured value with two significant digits. Further digits are noise.
pub fn rounded(value: f64) -> String {
    let scientific = format!("{value:.1e}");
    let (Some((_, exponent)), Ok(value)) = (scientific.split_once('e'), scientific.parse::<f64>()) else {
        return scientific;
    };
    match usize::try_from(1 - exponent.parse::<i64>().expect("an exponent is a number")) {
        Ok(decimals) => format!("{value:.decimals$}"),
        Err(_) => grouped(value as i64),
    }
}

/// Formats the ratio of two figures of a table. Variants that run in turn differ by about a tenth through noise.
pub fn ratio(figure: f64, base: f64) -> String {
    match figure / base {
        ratio if ratio < 0.5 => format!("{ratio:.2} x"),
        ratio if ratio < 1.0 => format!("{ratio:.1} x"),
        ratio => format!("{} x", rounded(ratio)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_command_is_written_without_the_report() {
        let of = |line: &str| written(line.split(' ').map(str::to_owned), &["--report"]);
        for (ran, shown) in [
            ("/build/causeway-bench regions", "causeway-bench -- regions"),
            ("causeway-bench regions --report page.md", "causeway-bench -- regions"),
            (
                "causeway-bench regions --rounds 5 --report page.md --window=8",
                "causeway-bench -- regions --rounds 5 --window=8",
            ),
            ("causeway-bench --report=page.md node", "causeway-bench -- node"),
            ("causeway-soak shapes", "causeway-tests --bin causeway-soak -- shapes"),
        ] {
            assert_eq!(of(ran), format!("cargo run --release -p {shown}"));
        }
    }

    #[test]
    fn figures_have_two_significant_digits() {
        let figures = [101_827.0, 99_841.0, 1_336.0, 302.52, 35.6, 9.97, 1.52, 0.058, 0.0, -0.013, f64::NAN];
        let expected = ["100,000", "100,000", "1,300", "300", "36", "10", "1.5", "0.058", "0.0", "-0.013", "NaN"];
        assert_eq!(figures.map(rounded), expected);
    }

    #[test]
    fn a_ratio_agrees_with_its_figures() {
        let ratios = [1.52, 1.44, 0.08, 3.28, 35.5, 302.52].map(|figure| ratio(figure, 1.58));
        assert_eq!(ratios, ["1.0 x", "0.9 x", "0.05 x", "2.1 x", "22 x", "190 x"]);
    }

    #[test]
    fn a_part_is_replaced_in_place_and_the_others_stay() {
        let one = with_part("", "one", "# First\n");
        let both = with_part(&one, "other", "# Second");
        let again = with_part(&both, "one", "# Third\n\nmore");
        assert_eq!(
            again,
            "<!-- begin one -->\n# Third\n\nmore\n<!-- end one -->\n\n<!-- begin other -->\n# Second\n<!-- end other -->\n"
        );
        assert_eq!(with_part(&again, "one", "# Third\n\nmore"), again);
    }
}
