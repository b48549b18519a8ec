//! Tells figures that level off from figures that grow with the age of a node.

/// A figure, and by how much it may rise for reasons other than age.
pub(crate) struct Column(pub(crate) &'static str, pub(crate) u64);

pub(crate) const MIB: u64 = 1 << 20;

/// Prints a row for each round.
pub(crate) struct Growth<const N: usize> {
    columns: [Column; N],
    rounds: Vec<[u64; N]>,
}

impl<const N: usize> Growth<N> {
    pub(crate) fn new(unit: &str, columns: [Column; N]) -> Self {
        println!("| {unit} | {} |\n|---|{}", columns.each_ref().map(|column| column.0).join(" | "), "---|".repeat(N));
        Self { columns, rounds: Vec::new() }
    }

    pub(crate) fn add(&mut self, age: usize, figures: [u64; N]) {
        println!("| {age} | {} |", figures.map(|figure| figure.to_string()).join(" | "));
        self.rounds.push(figures);
    }

    /// True if no figure of the second half is a quarter above the largest of the first.
    pub(crate) fn is_bounded(&self) -> bool {
        let (early, late) = self.rounds.split_at(self.rounds.len() / 2);
        let most = |rounds: &[[u64; N]], column: usize| rounds.iter().map(|round| round[column]).max().unwrap_or(0);
        let growing = self
            .columns
            .iter()
            .enumerate()
            .filter(|(at, Column(_, slack))| most(late, *at) > most(early, *at) * 5 / 4 + slack);
        growing.inspect(|(_, Column(name, _))| println!("{name} grows")).count() == 0
    }
}
