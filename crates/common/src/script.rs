//! Shell scripts that cannot be assembled without their inputs.
//!
//! A script consists of parts, which are mostly `.sh` files. The header of a part, that is the comment lines at its top, declares
//! variables in any number of these lines:
//!
//! - `# inputs: CONFIG UNIT`: the part reads these variables, and each script with this part has to assign them.
//! - `# provided: URL`: code that is made at run time sets these variables, so they need no input.
//!
//! [`scripts!`](crate::scripts) makes a struct of each script, with a field per input. The compiler compares the fields with the
//! headers, and the test target `scripts` compares the headers with the shell code.

use crate::shell::quote;
use std::fmt::Display;
use std::marker::PhantomData;

/// The beginning of a header line with variables that Rust has to assign.
pub const INPUTS: &str = "# inputs:";
/// The beginning of a header line with variables that are set in another way.
pub const PROVIDED: &str = "# provided:";

/// Defines a struct for each script, and the list `ALL` of their definitions.
///
/// ```text
/// common::scripts! {
///     /// Measures how long writes take.
///     MeasureDiskScript { data, writes } = [ENTER, include_str!("disk.sh")];
///     /// Stops the member.
///     StopScript in MemberScript { blocks } = [include_str!("stop.sh")];
/// }
/// let text = MeasureDiskScript { data: &"/var/lib/etcd", writes: &100 }.text();
/// ```
///
/// The field `data` becomes the variable `DATA`. A script that is `in` an outer script also uses the inputs and functions of the
/// outer one. It therefore has no `text()`, but a `section()` that only the outer script accepts.
#[macro_export]
macro_rules! scripts {
    ($($(#[$doc:meta])* $name:ident $(in $outer:ident)? { $($input:ident),* $(,)? } = $parts:expr;)*) => {
        /// The scripts of this module, for the test that lints them.
        pub const ALL: &[&$crate::script::ScriptDefinition] = &[$(&$name::DEFINITION),*];
        $(
            $crate::scripts!(@struct $(#[$doc])* $name [$($input)*] {
                pub const DEFINITION: $crate::script::ScriptDefinition = $crate::script::ScriptDefinition {
                    name: stringify!($name),
                    file: file!(),
                    outer: $crate::scripts!(@outer $($outer)?),
                    fields: &[$(stringify!($input)),*],
                    parts: &$parts,
                };
                // If this fails, the compiler prints the input for which the script lacks a field.
                const HAS_A_FIELD_FOR_EACH_INPUT: () = Self::DEFINITION.require_all_inputs();

                /// Returns the shell code that assigns the inputs.
                #[inline]
                pub fn assignments(&self) -> String {
                    Self::DEFINITION.assign_inputs(&[$(self.$input),*])
                }

                $crate::scripts!(@assemble $name $($outer)?);
            });
            const _: () = $name::HAS_A_FIELD_FOR_EACH_INPUT;
        )*
    };
    (@struct $(#[$doc:meta])* $name:ident [] { $($items:tt)* }) => {
        $(#[$doc])*
        pub struct $name;
        impl $name { $($items)* }
    };
    (@struct $(#[$doc:meta])* $name:ident [$($input:ident)+] { $($items:tt)* }) => {
        $(#[$doc])*
        pub struct $name<'a> { $(pub $input: &'a dyn ::std::fmt::Display),+ }
        impl $name<'_> { $($items)* }
    };
    (@outer) => { None };
    (@outer $outer:ident) => { Some(&$outer::DEFINITION) };
    (@assemble $name:ident) => {
        /// Returns the whole script: the assignments of the inputs, and then the parts.
        #[inline]
        pub fn text(&self) -> String {
            self.assignments() + &Self::DEFINITION.code()
        }

        /// Returns the whole script, with `section` after its parts.
        #[inline]
        pub fn followed_by(&self, section: $crate::script::ScriptSection<Self>) -> String {
            section.between(&self.text(), "")
        }

        /// Returns the whole script, with `section` between its assignments and its parts.
        #[inline]
        pub fn preceded_by(&self, section: $crate::script::ScriptSection<Self>) -> String {
            section.between(&self.assignments(), &Self::DEFINITION.code())
        }
    };
    (@assemble $name:ident $outer:ident) => {
        /// Returns the assignments of the inputs, and then the parts, for use in the outer script.
        #[inline]
        pub fn section(&self) -> $crate::script::ScriptSection<$outer<'static>> {
            $crate::script::ScriptSection::from_code(self.assignments() + &Self::DEFINITION.code())
        }
    };
}

/// Shell code that works only within the script `Outer`, because it uses the inputs or functions of that script.
#[must_use]
pub struct ScriptSection<Outer> {
    code: String,
    // As the result of a function, so that a section is `Send` although the inputs of a script are not.
    outer: PhantomData<fn() -> Outer>,
}

impl<Outer> ScriptSection<Outer> {
    /// Returns a section that does nothing.
    pub fn empty() -> Self {
        Self::from_code("")
    }

    /// Makes a section of code that needs no inputs, such as calls of functions, or another whole script.
    pub fn from_code(code: impl Into<String>) -> Self {
        Self { code: code.into(), outer: PhantomData }
    }

    /// Returns a section that runs this section, and then `next`.
    pub fn followed_by(self, next: Self) -> Self {
        Self::from_code(self.code + &next.code)
    }

    /// Returns the section's code between two pieces of the outer script. Only `scripts!` calls this function.
    #[doc(hidden)]
    pub fn between(self, before: &str, after: &str) -> String {
        [before, &self.code, after].concat()
    }
}

/// A script without the values of its inputs.
#[derive(Debug)]
pub struct ScriptDefinition {
    /// The name of the script's struct.
    pub name: &'static str,
    /// The Rust file that defines the script.
    pub file: &'static str,
    /// The script of which this one is a section.
    pub outer: Option<&'static ScriptDefinition>,
    /// The names of the inputs in lower case, in the order of their assignments.
    pub fields: &'static [&'static str],
    /// The pieces of shell code, each with its header.
    pub parts: &'static [&'static str],
}

impl ScriptDefinition {
    /// Returns the shell code of all parts, without the lines that declare variables.
    #[must_use]
    pub fn code(&self) -> String {
        remove_declarations(&self.parts.concat())
    }

    /// Returns a line `NAME=value` of shell code for each input. `values` has the order of the fields. Only `scripts!` calls this function.
    #[doc(hidden)]
    #[must_use]
    pub fn assign_inputs(&self, values: &[&dyn Display]) -> String {
        let mut assignments = String::new();
        for (field, value) in self.fields.iter().zip(values) {
            let variable = field.to_ascii_uppercase();
            let quoted_value = quote(&value.to_string());
            assignments += &format!("{variable}={quoted_value}\n");
        }
        assignments
    }

    /// Fails the compilation if the header of a part declares an input that the script does not set.
    ///
    /// # Panics
    /// An input is missing. The message is only its name, since a `const fn` cannot format text.
    #[allow(clippy::panic, reason = "it runs in the compiler")]
    pub const fn require_all_inputs(&self) {
        let mut remaining_parts = self.parts;
        while let [part, later_parts @ ..] = remaining_parts {
            let mut inputs = DeclaredVariables::new(part, INPUTS);
            while let Some(input) = inputs.next_name() {
                if !self.sets_variable(input) {
                    panic!("{}", input);
                }
            }
            remaining_parts = later_parts;
        }
    }

    /// Whether this script or its outer script gives the shell variable a value.
    const fn sets_variable(&self, variable: &str) -> bool {
        if let Some(outer) = self.outer
            && outer.has_field(variable)
        {
            return true;
        }
        self.has_field(variable) || self.is_provided(variable)
    }

    /// Whether the script's struct has a field for the shell variable: `unit_file` for `UNIT_FILE`.
    const fn has_field(&self, variable: &str) -> bool {
        let mut remaining_fields = self.fields;
        while let [field, later_fields @ ..] = remaining_fields {
            if field.eq_ignore_ascii_case(variable) {
                return true;
            }
            remaining_fields = later_fields;
        }
        false
    }

    /// Whether the header of one of the script's parts lists the shell variable after `# provided:`.
    const fn is_provided(&self, variable: &str) -> bool {
        let mut remaining_parts = self.parts;
        while let [part, later_parts @ ..] = remaining_parts {
            let mut provided = DeclaredVariables::new(part, PROVIDED);
            while let Some(name) = provided.next_name() {
                if name.eq_ignore_ascii_case(variable) {
                    return true;
                }
            }
            remaining_parts = later_parts;
        }
        false
    }
}

/// Returns shell code without its `# inputs:` and `# provided:` lines. Hosts store some scripts, and a deploy compares their
/// digests, so a declaration must not change the text.
#[must_use]
pub fn remove_declarations(code: &str) -> String {
    let lines = code.split_inclusive('\n');
    lines.filter(|line| !line.starts_with(INPUTS) && !line.starts_with(PROVIDED)).collect()
}

/// Reads the variables that the header of a part declares. The compiler runs this slowly, so it stops at the end of the header.
pub struct DeclaredVariables<'a> {
    label: &'a str,
    unread_lines: &'a str,
    /// The rest of the current line.
    unread_names: &'a str,
}

impl<'a> DeclaredVariables<'a> {
    /// Starts at the top of `part`. `label` selects the lines: [`INPUTS`] or [`PROVIDED`].
    #[must_use]
    pub const fn new(part: &'a str, label: &'a str) -> Self {
        Self { label, unread_lines: part, unread_names: "" }
    }

    /// Returns the next name from the comment lines that begin with the label. `None` at the first line that is no comment.
    pub const fn next_name(&mut self) -> Option<&'a str> {
        while self.unread_names.is_empty() {
            let line = take_until(&mut self.unread_lines, b'\n');
            let is_comment = matches!(line.as_bytes(), [b'#', ..]);
            if !is_comment {
                return None;
            }
            if let Some((beginning, names)) = line.split_at_checked(self.label.len())
                && beginning.eq_ignore_ascii_case(self.label)
            {
                self.unread_names = names.trim_ascii();
            }
        }
        Some(take_until(&mut self.unread_names, b' '))
    }
}

/// Returns the text before the first `separator`, and leaves the text after it in `unread`. Without a separator, it takes all the
/// text. `str::split_once` is not available in a `const fn`.
const fn take_until<'a>(unread: &mut &'a str, separator: u8) -> &'a str {
    let bytes = unread.as_bytes();
    let length = bytes.len();
    let mut end = 0;
    while end < length && bytes[end] != separator {
        end += 1;
    }
    let (taken, rest) = unread.split_at(end);
    *unread = match rest.split_at_checked(1) {
        Some((_separator, after_separator)) => after_separator,
        None => "",
    };
    taken
}

#[cfg(test)]
#[allow(dead_code, reason = "the macro defines more than these tests use")]
mod tests {
    use super::*;

    scripts! {
        GreetScript { user_name, count } = ["# Greets.\n# inputs: COUNT\n# inputs: USER_NAME URL\ngreet\n", "# provided: URL\n"];
        LeaveScript in GreetScript { delay } = ["# inputs: DELAY COUNT\nleave\n"];
        WaitScript in GreetScript {} = ["wait\n"];
    }

    #[test]
    fn a_script_has_its_quoted_inputs_and_no_declarations() {
        let name = String::from("a b");
        let greet = GreetScript { user_name: &name, count: &2 };
        assert_eq!(greet.text(), "USER_NAME='a b'\nCOUNT=2\n# Greets.\ngreet\n");
        assert_eq!(greet.followed_by(LeaveScript { delay: &"" }.section()), greet.text() + "DELAY=''\nleave\n");
        assert_eq!(greet.preceded_by(WaitScript.section()), "USER_NAME='a b'\nCOUNT=2\nwait\n# Greets.\ngreet\n");
    }

    #[test]
    #[should_panic(expected = "USER_NAME")]
    fn an_input_without_a_field_is_refused() {
        ScriptDefinition { fields: &["count", "user"], ..GreetScript::DEFINITION }.require_all_inputs();
    }

    #[test]
    #[should_panic(expected = "COUNT")]
    fn a_section_needs_its_outer_script() {
        ScriptDefinition { outer: None, ..LeaveScript::DEFINITION }.require_all_inputs();
    }
}
