//! The parts that many scripts share. A shell gets each of them once, and keeps it in a variable.

use super::script::{MEMBER_FUNCTIONS, OBSERVATION};
use common::shell::quote;
use model::host::ENTER;

/// A part that contains another comes before it.
fn parts() -> [&'static str; 3] {
    [&OBSERVATION, &MEMBER_FUNCTIONS, ENTER]
}

/// The parts that a shell has, one bit each.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct Shared(pub u64);

impl Shared {
    /// Shell code that assigns `text` to the variable `name`, after the shared parts of it that the shell lacks.
    pub fn assign(&mut self, name: &str, text: &str) -> String {
        let mut code = String::new();
        let word = self.word(text, 0, &mut code);
        format!("{code}{name}={word}\n")
    }

    /// `text` as one word, with variables in place of the parts from `index` on.
    fn word(&mut self, text: &str, index: usize, definitions: &mut String) -> String {
        let Some(part) = parts().get(index).copied() else { return quote(text) };
        if text.len() < part.len() {
            return self.word(text, index + 1, definitions);
        }
        let between: Vec<String> = text.split(part).map(|rest| self.word(rest, index + 1, definitions)).collect();
        if between.len() > 1 && self.0 & (1 << index) == 0 {
            self.0 |= 1 << index;
            *definitions += &format!("etcd_ha_part{index}={}\n", quote(part));
        }
        between.join(&format!("\"$etcd_ha_part{index}\""))
    }
}
