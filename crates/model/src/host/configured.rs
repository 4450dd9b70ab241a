//! The arguments and variables with which a unit would start etcd, from what systemd shows of it.

use std::collections::BTreeMap;

type Variables = BTreeMap<String, String>;

/// Splits a text into words as a shell does. Quotes and backslashes are removed, and line breaks outside of them are words.
pub(super) fn words(text: &str) -> Vec<String> {
    let (mut words, mut word, mut quote) = (Vec::new(), None::<String>, None);
    let mut characters = text.chars();
    while let Some(c) = characters.next() {
        match (quote, c) {
            (None | Some('"'), '\\') => {
                if let Some(next) = characters.next().filter(|next| *next != '\n') {
                    word.get_or_insert_default().push(next);
                }
            }
            (Some(open), _) if open == c => quote = None,
            (None, '"' | '\'') => (quote, word) = (Some(c), Some(word.unwrap_or_default())),
            (None, '\n') => words.extend(word.take().into_iter().chain(["\n".to_owned()])),
            (None, _) if c.is_whitespace() => words.extend(word.take()),
            _ => word.get_or_insert_default().push(c),
        }
    }
    words.extend(word);
    words
}

fn is_name(c: char) -> bool {
    c.is_ascii_alphanumeric() || c == '_'
}

fn assignment(text: &str) -> Option<(&str, &str)> {
    text.split_once('=').filter(|(name, _)| !name.is_empty() && name.chars().all(is_name))
}

/// The variables of an environment file (systemd.exec(5)). Only quotes at the beginning of a value count.
pub(super) fn in_file(text: &str) -> Variables {
    let (mut variables, text) = (Variables::new(), text.replace("\r\n", "\n").replace("\\\n", ""));
    let mut lines = text.lines();
    while let Some(line) = lines.next() {
        let Some((name, value)) = assignment(line.trim()) else { continue };
        let mut value = value.trim().to_owned();
        if let Some(quote) = value.chars().next().filter(|c| ['"', '\''].contains(c)) {
            while !value[1..].contains(quote)
                && let Some(next) = lines.next()
            {
                value = format!("{value}\n{next}");
            }
            value = words(&value).join(" ");
        }
        variables.insert(name.to_owned(), value);
    }
    variables
}

/// Replaces `$NAME` and `${NAME}`.
fn expanded(word: &str, variables: &Variables) -> String {
    let mut parts = word.split('$');
    let first = parts.next().unwrap_or_default().to_owned();
    parts.fold(first, |text, part| {
        let plain = || part.split_at(part.find(|c| !is_name(c)).unwrap_or(part.len()));
        let (name, rest) = part.strip_prefix('{').and_then(|part| part.split_once('}')).unwrap_or_else(plain);
        text + variables.get(name).map_or("", String::as_str) + rest
    })
}

/// Reads the word for etcd's program, the unit's command or the text of its script, its `Environment=`, and its environment files,
/// each ended by a zero. Returns etcd's arguments, and its variables as `NAME=value`.
pub fn read(text: &str) -> (Vec<String>, Vec<String>) {
    let Invocation { arguments, mut variables } = parse_invocation(text);
    let is_of_go = |name: &str| name.starts_with("GO") && name.chars().all(|c| c.is_ascii_uppercase());
    variables.retain(|name, _| (name.starts_with("ETCD_") || is_of_go(name)) && !name.contains("PASSWORD"));
    (arguments, variables.into_iter().map(|(name, value)| format!("{name}={value}")).collect())
}

/// Lists the names of all environment variables with which a unit would start etcd. `text` describes the unit, as the function
/// `configured` of `started.sh` prints it.
#[must_use]
pub fn list_unit_variables(text: &str) -> Vec<String> {
    parse_invocation(text).variables.into_keys().collect()
}

/// The arguments and the whole environment with which a unit would start etcd.
#[derive(Default)]
struct Invocation {
    arguments: Vec<String>,
    variables: Variables,
}

/// Works out how a unit would start etcd. `text` has four parts, each ended by a zero: the word for etcd's program, the unit's command
/// or script, its `Environment=`, and the text of its environment files.
fn parse_invocation(text: &str) -> Invocation {
    let [program, command, environment, files, ..] = text.split('\0').collect::<Vec<_>>()[..] else {
        return Default::default();
    };
    let mut variables = Variables::new();
    for word in words(environment) {
        if let Some((name, value)) = assignment(&word) {
            variables.insert(name.to_owned(), value.to_owned());
        }
    }
    variables.extend(in_file(files));
    let mut command_words = words(command).into_iter();
    // Assignments stand before the program, and arguments after it.
    for word in command_words.by_ref() {
        if word == program {
            break;
        }
        if let Some((name, value)) = assignment(&word) {
            variables.insert(name.to_owned(), expanded(value, &variables));
        }
    }
    let mut arguments = Vec::new();
    for word in command_words.take_while(|word| word != "\n" && !word.contains(['>', '|', '&', ';'])) {
        let value = expanded(&word, &variables);
        // systemd splits `$NAME` into words, but not `${NAME}`. A script's `$@` has no value here.
        if word.starts_with('$') && !word.starts_with("${") {
            arguments.extend(value.split_whitespace().filter(|word| *word != "@").map(str::to_owned));
        } else {
            arguments.push(value);
        }
    }
    Invocation { arguments, variables }
}

#[cfg(test)]
mod tests {
    use super::read;

    #[test]
    fn units_and_scripts_lead_to_the_arguments_and_variables_of_their_process() {
        for (command, environment, files, arguments, variables) in [
            ("/bin/etcd --name a --data-dir /var/lib/etcd", "", "", "--name|a|--data-dir|/var/lib/etcd", ""),
            (
                "/bin/etcd $MORE",
                "ETCD_NAME=a \"MORE=--b 1\"",
                "ETCD_NAME=\"b\"\r\n# ETCD_X=1\n",
                "--b|1",
                "ETCD_NAME=b",
            ),
            ("/bin/etcd $MORE --c=${C}/x", "", "C = no\nC='/a b'\nETCD_ROOT_PASSWORD=x\nTOKEN=y", "--c=/a b/x", ""),
            ("/bin/etcd", "GOGC=50", "ETCD_A=1,\\\n2\nETCD_B=\"x\ny\"\n", "", "ETCD_A=1,2|ETCD_B=x\ny|GOGC=50"),
            ("/bin/bash -c /bin/etcd --name=\"${ETCD_NAME}\"", "", "ETCD_NAME=a", "--name=a", "ETCD_NAME=a"),
            (
                "D=/data\nexport ETCD_NAME=a\nexec /bin/etcd \\\n --data-dir $D/e \"$@\" 2>&1\nrm x",
                "",
                "",
                "--data-dir|/data/e",
                "ETCD_NAME=a",
            ),
        ] {
            let read = read(&["/bin/etcd", command, environment, files, ""].join("\0"));
            assert_eq!((read.0.join("|"), read.1.join("|")), (arguments.to_owned(), variables.to_owned()), "{command}");
        }
    }
}
