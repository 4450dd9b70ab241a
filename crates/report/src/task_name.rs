//! The name under which a result is reported.

use serde::{Deserialize, Serialize};

/// JSON output and run logs have the planner under this name.
const PLANNER: &str = "next_pass";

/// What has finished: a task, or the planner's decision between two passes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "String", into = "String")]
pub enum TaskName {
    Planner,
    /// The task's name in playbooks, for example `stage_release`.
    Task(String),
}

impl TaskName {
    #[must_use]
    pub fn as_str(&self) -> &str {
        match self {
            Self::Planner => PLANNER,
            Self::Task(name) => name,
        }
    }
}

impl From<String> for TaskName {
    fn from(name: String) -> Self {
        if name == PLANNER { Self::Planner } else { Self::Task(name) }
    }
}

impl From<&str> for TaskName {
    fn from(name: &str) -> Self {
        name.to_owned().into()
    }
}

impl From<TaskName> for String {
    fn from(name: TaskName) -> Self {
        name.as_str().to_owned()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_names_in_run_logs_stay() {
        for (json, name) in [(r#""next_pass""#, TaskName::Planner), (r#""start""#, TaskName::Task("start".into()))] {
            assert_eq!(serde_json::to_string(&name).unwrap(), json);
            assert_eq!(serde_json::from_str::<TaskName>(json).unwrap(), name);
        }
    }
}
