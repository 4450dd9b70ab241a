//! All scripts of the workspace, each with the parts that a shell sees.

use common::script::{DeclaredVariables, PROVIDED, ScriptDefinition};
use model::host::SYNC;
use std::collections::BTreeSet;

/// The names of shell variables.
pub type VariableNames = BTreeSet<String>;

/// The variables that a script may read from the shell or its environment.
const ENVIRONMENT: [&str; 8] =
    ["AWS_EC2_METADATA_SERVICE_ENDPOINT", "IFS", "PATH", "PPID", "PWD", "SSH_CONNECTION", "SUDO_UID", "SUDO_USER"];

/// What a script may use of the root shell that runs it. The other variables of `frame.sh` are private.
const PRELUDE: [&str; 2] = ["# provided: ON_TERMINAL\n", SYNC];

/// Returns the definitions from all modules that call `scripts!`. A test in `coverage.rs` fails if a module is missing here.
pub fn list_definitions() -> Vec<&'static ScriptDefinition> {
    let catalogs = [
        model::scripts::ALL,
        hosts::host::scripts::ALL,
        hosts::fleet::scripts::ALL,
        backup::scripts::ALL,
        operations::tasks::scripts::ALL,
        query::scripts::ALL,
    ];
    catalogs.concat()
}

/// Returns each script of the workspace together with the code that a shell runs before it.
pub fn assemble_all_scripts() -> Vec<AssembledScript> {
    list_definitions().into_iter().map(AssembledScript::assemble).collect()
}

/// Returns the variables that the header of `part` lists after `label`, such as `# inputs:`.
pub fn read_declared_variables(part: &str, label: &str) -> VariableNames {
    let mut declared = DeclaredVariables::new(part, label);
    std::iter::from_fn(|| declared.next_name()).map(str::to_owned).collect()
}

/// A script with the shell's prelude, and with its outer script if it is a section of one.
pub struct AssembledScript {
    pub name: &'static str,
    /// The variables that Rust assigns.
    pub inputs: VariableNames,
    /// The pieces of shell code, each with its header.
    pub parts: Vec<String>,
}

impl AssembledScript {
    /// Collects the inputs and parts of a script, after those of the shell's prelude and of its outer script, if it has one.
    fn assemble(definition: &ScriptDefinition) -> Self {
        let mut inputs = VariableNames::new();
        let mut parts = PRELUDE.map(str::to_owned).to_vec();
        for layer in [definition.outer, Some(definition)].into_iter().flatten() {
            inputs.extend(layer.fields.iter().map(|field| field.to_ascii_uppercase()));
            parts.extend(layer.parts.iter().map(ToString::to_string));
        }
        Self { name: definition.name, inputs, parts }
    }

    /// Returns the variables that the parts may read without assigning them: the inputs, the environment, and those that a header
    /// lists after `# provided:`.
    pub fn list_given_variables(&self) -> VariableNames {
        let mut given = self.inputs.clone();
        given.extend(ENVIRONMENT.map(str::to_owned));
        for part in &self.parts {
            given.extend(read_declared_variables(part, PROVIDED));
        }
        given
    }
}
