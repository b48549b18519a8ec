//! Finds the column that each parameter of a statement is for. Unlike PostgreSQL, the server does not tell.

use crate::sql::Statement;

#[derive(Debug, PartialEq, Eq)]
pub(super) enum Column {
    Named(String),
    /// Its index in the table.
    At(usize),
}

/// The first table of a statement as it is written, and the column of each parameter that is not in an expression.
pub(super) fn of(statement: &Statement) -> (String, Vec<Option<Column>>) {
    let sql = statement.sql(|_| "?".to_owned());
    let all = tokens(&sql);
    let token = |index: usize| all.get(index).copied().unwrap_or_default();
    let is = |index: usize, words: &str| words.split(' ').any(|word| word.eq_ignore_ascii_case(token(index)));
    let start =
        (0..).find(|index| !is(*index, "INSERT REPLACE UPDATE DELETE IGNORE LOW_PRIORITY INTO FROM")).unwrap_or(0);
    let end = start + if is(start + 1, ".") { 3 } else { 1 };
    let listed = all.iter().skip(end + 1).take_while(|token| is(end, "(") && **token != ")").step_by(2);
    let (listed, named) = (Vec::from_iter(listed), |name: &str| Column::Named(name.trim_matches('`').to_lowercase()));
    let (mut columns, mut depth, mut place, mut is_in_values) = (Vec::new(), 0_i32, 0, false);
    for index in 1..all.len() {
        match token(index) {
            "(" => (place, depth) = (if depth == 0 { 0 } else { place }, depth + 1),
            ")" => depth -= 1,
            "," => place += usize::from(depth == 1),
            "?" if is_in_values && depth == 1 && is(index - 1, "( ,") && is(index + 1, ") ,") => {
                columns.push(Some(listed.get(place).map_or(Column::At(place), |name| named(name))));
            }
            "?" => {
                let left = (0..index).rfind(|before| !is(*before, "= < > ! ( IN , ?"));
                let is_compared = |left: &usize| is(left + 1, "= < > ! IN") && !is(index + 1, "+ - * / % DIV");
                columns.push(left.filter(is_compared).map(|left| named(token(left))));
            }
            _ if depth == 0 => is_in_values = is(index, "VALUES VALUE"),
            _ => {}
        }
    }
    (all.get(start..end).filter(|_| start > 0).unwrap_or_default().concat(), columns)
}

/// Words, quoted texts and signs, without comments.
fn tokens(mut rest: &str) -> Vec<&str> {
    let (mut tokens, is_word) = (Vec::new(), |letter: char| letter.is_alphanumeric() || "_$".contains(letter));
    while let Some(first) = rest.chars().next() {
        let comment = [("/*", "*/"), ("--", "\n"), ("#", "\n")].into_iter().find(|(begin, _)| rest.starts_with(begin));
        let length = match (comment, first) {
            (Some((_, end)), _) => rest.find(end).map(|at| at + end.len()),
            (_, '\'' | '"' | '`') => {
                let mut is_escaped = true;
                let closes = |letter| {
                    let was_escaped = is_escaped;
                    is_escaped = !was_escaped && letter == '\\';
                    !was_escaped && letter == first
                };
                rest.find(closes).map(|at| at + 1)
            }
            _ if is_word(first) => rest.find(|letter| !is_word(letter)),
            _ => Some(first.len_utf8()),
        };
        let (token, later) = rest.split_at(length.unwrap_or(rest.len()));
        tokens.extend((comment.is_none() && !first.is_whitespace()).then_some(token));
        rest = later;
    }
    tokens
}

#[cfg(test)]
mod tests {
    use causeway_rules::transform::{Expression, FieldSpecification};

    use super::*;
    use crate::sql::Dialect;

    #[test]
    fn parameters_outside_of_expressions_have_a_column() {
        for (sql, expected) in [
            (
                "INSERT INTO s.`t` (a, `B`, c, d) VALUES (f(1, X), 'X', '?,', X) ON DUPLICATE KEY UPDATE c = X",
                "s.`t` - b d c",
            ),
            ("/* ? */ replace t values (X, 0+X), (1, X)", "t 0 - 1"),
            ("UPDATE t SET a = a + X, b = X * 2 WHERE t.c <= X AND d IN (X, X)", "t - - c d d"),
            ("CALL p(X)", " -"),
        ] {
            let template = sql.replace('X', "${$.id}");
            let template = FieldSpecification { form: Some("TEMPLATE"), value: None, template: Some(&template) };
            let (table, columns) =
                of(&Statement::compile(Expression::compile(&template).unwrap(), Dialect::Mysql).unwrap());
            let shown = |column| match column {
                Some(Column::Named(name)) => format!(" {name}"),
                Some(Column::At(index)) => format!(" {index}"),
                None => " -".to_owned(),
            };
            assert_eq!(table + &columns.into_iter().map(shown).collect::<String>(), expected);
        }
    }
}
