//! Reads the examples of the help from `examples.txt`.

pub(super) struct Example {
    /// A command line. Lines that continue it are indented.
    pub text: String,
    /// The help of the command's noun shows it too.
    is_main: bool,
}

impl Example {
    pub(super) fn is_of(&self, path: &[&str], has_subcommands: bool) -> bool {
        let mut words = self.text.split(' ').skip(1);
        let is_below = path.iter().all(|name| words.next() == Some(name));
        // Of a noun with many verbs, only the main examples fit.
        is_below && (!has_subcommands || self.is_main || path.len() > 1)
    }
}

pub(super) fn all() -> Vec<Example> {
    let mut examples = Vec::<Example>::new();
    for line in include_str!("examples.txt").lines().filter(|line| !line.is_empty() && !line.starts_with('#')) {
        match (examples.last_mut().filter(|_| line.starts_with(' ')), line.strip_prefix("* ")) {
            (Some(continued), _) => continued.text.extend(["\n", line]),
            (None, main) => examples.push(Example { text: main.unwrap_or(line).to_owned(), is_main: main.is_some() }),
        }
    }
    examples
}
