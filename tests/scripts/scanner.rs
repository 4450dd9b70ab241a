//! Finds the variables that POSIX shell code reads and assigns. It knows the syntax that our scripts use, which has no backticks.

use crate::catalog::VariableNames;

/// The words after which a new command begins.
const KEYWORDS: [&str; 9] = ["if", "then", "elif", "else", "while", "until", "do", "{", "!"];

/// What shell code does with variables.
#[derive(Default)]
pub struct VariableUses {
    pub read: VariableNames,
    pub assigned: VariableNames,
}

/// Returns the variables that `code` reads and assigns anywhere, whatever the order and the scope.
pub fn scan_variables(code: &str) -> VariableUses {
    let mut scanner = ShellScanner { rest: code, here_document_end: None, uses: VariableUses::default() };
    // A part of a script may close a parenthesis that an earlier part has opened.
    while !scanner.rest.is_empty() {
        scanner.scan_commands();
    }
    scanner.uses
}

/// Returns the letters, digits and underscores with which `text` begins.
fn find_leading_name(text: &str) -> &str {
    let end = text.find(|character: char| !character.is_ascii_alphanumeric() && character != '_');
    &text[..end.unwrap_or(text.len())]
}

/// Whether `word` is the name of a shell variable. Positional parameters, such as `1`, do not count.
fn is_variable_name(word: &str) -> bool {
    let starts_with_digit = word.starts_with(|character: char| character.is_ascii_digit());
    !word.is_empty() && !starts_with_digit && find_leading_name(word) == word
}

/// Returns `name` for the word `name=value`. `None` if the word is no assignment.
fn find_assigned_variable(word: &str) -> Option<&str> {
    let (name, _value) = word.split_once('=')?;
    is_variable_name(name).then_some(name)
}

impl VariableUses {
    /// Notes the variables that a simple command assigns. `words` is the command as it is written, with its quotes.
    fn note_command(&mut self, words: &[&str]) {
        let leading_assignments: Vec<&str> = words.iter().map_while(|word| find_assigned_variable(word)).collect();
        match &words[leading_assignments.len()..] {
            // Before a program, assignments would only set its environment.
            [] => self.note_assignments(&leading_assignments),
            ["for", variable, ..] => self.note_assignments(&[variable]),
            ["read", arguments @ ..] => self.note_assignments(arguments),
            ["export", arguments @ ..] => {
                for argument in arguments {
                    self.note_assignments(find_assigned_variable(argument).as_slice());
                    // The programs that the script starts read it.
                    self.read.insert(find_leading_name(argument).to_owned());
                }
            }
            ["trap" | "eval", quoted_code, ..] => {
                let inner = scan_variables(quoted_code.trim_matches(['\'', '"']));
                self.read.extend(inner.read);
                self.assigned.extend(inner.assigned);
            }
            _ => {}
        }
    }

    /// Notes each word that is the name of a variable as assigned. Other words, such as the options of `read`, are ignored.
    fn note_assignments(&mut self, words: &[&str]) {
        for word in words {
            if is_variable_name(word) {
                self.assigned.insert(word.to_string());
            }
        }
    }
}

/// Moves through shell code, and notes the variables on its way.
struct ShellScanner<'a> {
    /// The code that is not scanned yet.
    rest: &'a str,
    /// The delimiter of a here-document that begins on the next line.
    here_document_end: Option<&'a str>,
    uses: VariableUses,
}

impl<'a> ShellScanner<'a> {
    /// Moves past `prefix` if the unscanned code begins with it, and returns whether it does.
    fn skip_prefix(&mut self, prefix: &str) -> bool {
        let Some(rest) = self.rest.strip_prefix(prefix) else { return false };
        self.rest = rest;
        true
    }

    /// Moves past the next character, if there is one.
    fn skip_character(&mut self) {
        let mut characters = self.rest.chars();
        characters.next();
        self.rest = characters.as_str();
    }

    /// Moves to the next occurrence of `end`, or to the end of the code.
    fn skip_to(&mut self, end: char) {
        self.rest = self.rest.trim_start_matches(|character| character != end);
    }

    /// Moves past spaces, escaped line breaks and a comment, but not past the end of a line.
    fn skip_blanks(&mut self) {
        while self.skip_prefix(" ") || self.skip_prefix("\t") || self.skip_prefix("\\\n") {}
        if self.rest.starts_with('#') {
            self.skip_to('\n');
        }
    }

    /// Scans commands up to and including the `)` that ends the current subshell, or up to the end of the code.
    fn scan_commands(&mut self) {
        while !self.rest.is_empty() {
            self.scan_simple_command();
            if self.skip_prefix(")") {
                return;
            } else if self.skip_prefix("(") {
                self.scan_commands();
            } else if self.skip_prefix(";;") {
                self.scan_case_pattern();
            } else if self.rest.starts_with('\n')
                && let Some(delimiter) = self.here_document_end.take()
            {
                self.scan_text_until(&format!("\n{delimiter}\n"));
            } else {
                // A separator of commands: `;`, `&`, `|` or a line break.
                self.skip_character();
            }
        }
    }

    /// Scans the words up to the next operator or line break, and notes what this command assigns.
    fn scan_simple_command(&mut self) {
        let mut words = Vec::new();
        while let Some(word) = self.scan_word() {
            let is_redirection = word.trim_start_matches(char::is_numeric).starts_with(['<', '>']);
            let is_keyword = words.is_empty() && KEYWORDS.contains(&word);
            if !is_redirection && !is_keyword {
                words.push(word);
            }
            if let ["case", _, "in"] = words[..] {
                self.scan_case_pattern();
                words.clear();
            }
        }
        self.uses.note_command(&words);
    }

    /// Scans the patterns of the next branch of a `case` with their `)`, or else the closing `esac`. Patterns are no commands:
    /// `name=*)` neither assigns a variable nor ends a subshell.
    fn scan_case_pattern(&mut self) {
        while !self.rest.is_empty() && !self.skip_prefix(")") {
            match self.scan_word() {
                Some("esac") => return,
                Some(_pattern) => self.skip_blanks(),
                // A `|` or a line break.
                None => self.skip_character(),
            }
        }
    }

    /// Scans the next word, and returns it with its quotes. `None` if an operator, a line break or the end of the code comes first.
    fn scan_word(&mut self) -> Option<&'a str> {
        const WORD_ENDS: [char; 8] = [' ', '\t', '\n', ';', '&', '|', '(', ')'];
        self.skip_blanks();
        let start = self.rest;
        while !self.rest.is_empty() && !self.rest.starts_with(WORD_ENDS) {
            if self.skip_prefix("'") {
                self.skip_to('\'');
                self.skip_character();
            } else if self.skip_prefix("\"") {
                self.scan_text_until("\"");
            } else if self.skip_prefix("<<") {
                self.here_document_end = Some(find_leading_name(self.rest));
            } else {
                self.scan_expansion_or_character();
            }
        }
        let word = &start[..start.len() - self.rest.len()];
        if word.is_empty() { None } else { Some(word) }
    }

    /// Scans text in which only `$` and `\` are special, as between double quotes, up to and including `end`.
    fn scan_text_until(&mut self, end: &str) {
        while !self.rest.is_empty() && !self.skip_prefix(end) {
            self.scan_expansion_or_character();
        }
    }

    /// Scans one whole expansion if the code continues with `$`. Otherwise it moves past one character, which may be escaped.
    fn scan_expansion_or_character(&mut self) {
        if self.skip_prefix("$((") {
            self.scan_arithmetic();
            self.skip_prefix(")");
        } else if self.skip_prefix("$(") {
            self.scan_commands();
        } else if self.skip_prefix("${#") || self.skip_prefix("${") {
            self.scan_read_variable();
            self.scan_text_until("}");
        } else if self.skip_prefix("$") {
            self.scan_read_variable();
        } else {
            self.skip_prefix("\\");
            self.skip_character();
        }
    }

    /// Scans an arithmetic expression up to and including its first unmatched `)`. In arithmetic, a variable needs no `$`.
    fn scan_arithmetic(&mut self) {
        while !self.rest.is_empty() && !self.skip_prefix(")") {
            if self.skip_prefix("(") {
                self.scan_arithmetic();
            } else if find_leading_name(self.rest).is_empty() {
                self.scan_expansion_or_character();
            } else {
                self.scan_read_variable();
            }
        }
    }

    /// Moves past a name or a number, and notes a name as a variable that the code reads.
    fn scan_read_variable(&mut self) {
        let name = find_leading_name(self.rest);
        self.skip_prefix(name);
        if is_variable_name(name) {
            self.uses.read.insert(name.to_owned());
        }
    }
}

#[test]
fn reads_and_assignments_are_told_from_other_words() {
    for (code, read, assigned) in [
        ("a=$b c=\"${d:-$e} ${#f}\" # $g", "b d e f", "a c"),
        ("echo '$a' \\$b \"it's $c\" d=1 $1 $#; TZ=UTC date", "c", ""),
        ("a=$((b + (c << 0x1f) * $(echo d $e)))", "b c e", "a"),
        ("a=\"$(case $b in c=*|d) e=1;; *) f=2;; esac) g=3\"", "b", "a e f"),
        ("for a in b; do IFS= read -r c d <e; done", "", "a c d"),
        ("cat <<END\nit's $a\nb=1\nEND\nc=1 2>/dev/null", "a", "c"),
        ("f() { a=1; }; trap 'rm \"$b\"' EXIT; export C=1", "C b", "C a"),
    ] {
        let uses = scan_variables(code);
        assert_eq!(Vec::from_iter(uses.read).join(" "), read, "{code}");
        assert_eq!(Vec::from_iter(uses.assigned).join(" "), assigned, "{code}");
    }
}
