//! An entry in a playbook's list of tasks.

use super::{ControllerTaskKind, HostTaskKind, none};
use common::words::nearest;
use serde::Deserialize;
use std::marker::PhantomData;

/// No parameters: the entry is only a name.
struct Bare<E>(PhantomData<E>);

impl<'de, E: serde::de::Error> Parameters<'de> for Bare<E> {
    type Error = E;

    fn read<T: Deserialize<'de>>(&mut self) -> Result<T, E> {
        T::deserialize(none())
    }
}

/// The value of the key that was just read.
struct Value<'m, A>(&'m mut A);

impl<'de, A: serde::de::MapAccess<'de>> Parameters<'de> for Value<'_, A> {
    type Error = A::Error;

    fn read<T: Deserialize<'de>>(&mut self) -> Result<T, A::Error> {
        // A key without a value is the same as the name alone.
        self.0.next_value::<Option<T>>()?.map_or_else(|| T::deserialize(none()), Ok)
    }
}

fn read<'de, P: Parameters<'de>>(name: &str, parameters: &mut P) -> Result<TaskKind, P::Error> {
    if let Some(task) = HostTaskKind::read(name, parameters) {
        return task.map(TaskKind::Host);
    }
    match ControllerTaskKind::read(name, parameters) {
        Some(task) => task.map(TaskKind::Controller),
        None => Err(unknown(name)),
    }
}

fn unknown<E: serde::de::Error>(name: &str) -> E {
    if HostTaskKind::OWN.iter().chain(ControllerTaskKind::OWN).any(|own| *own == name) {
        return E::custom(format_args!("`{name}` is part of each member's turn; leave it out"));
    }
    match nearest(name, TaskKind::names()) {
        Some(near) => E::custom(format_args!("there is no task `{name}`; did you mean `{near}`?")),
        None => E::custom(format_args!(
            "there is no task `{name}`; the usual ones are {}, and `etcd-ha help playbook -v` lists all",
            TaskKind::USUAL.join(", ")
        )),
    }
}

/// An entry in a playbook's list of tasks: a name alone, or a name with parameters and an optional `title`.
#[derive(Debug, Clone, PartialEq)]
pub struct Entry {
    /// The title to display.
    pub title: Option<String>,
    /// The task.
    pub task: TaskKind,
}

impl<'de> Deserialize<'de> for Entry {
    fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        // Not derived, since serde's enums require YAML tags, and its internally tagged and flattened enums lose the line of an
        // error or accept a second key.
        struct Visitor;
        impl<'de> serde::de::Visitor<'de> for Visitor {
            type Value = Entry;

            fn expecting(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                f.write_str("the name of a task, alone or with its parameters")
            }

            fn visit_str<E: serde::de::Error>(self, name: &str) -> Result<Entry, E> {
                let task = read(name, &mut Bare(PhantomData))?;
                Ok(Entry { title: None, task })
            }

            fn visit_map<A: serde::de::MapAccess<'de>>(self, mut map: A) -> Result<Entry, A::Error> {
                use serde::de::Error as _;
                let (mut title, mut task) = (None, None);
                while let Some(key) = map.next_key::<String>()? {
                    match key.as_str() {
                        "title" => title = Some(map.next_value()?),
                        name if task.is_none() => task = Some(read(name, &mut Value(&mut map))?),
                        name => return Err(A::Error::custom(format_args!("a second task `{name}` in one entry"))),
                    }
                }
                let task = task.ok_or_else(|| A::Error::custom("an entry without a task"))?;
                Ok(Entry { title, task })
            }
        }
        deserializer.deserialize_any(Visitor)
    }
}

/// A task.
#[derive(Debug, Clone, PartialEq)]
pub enum TaskKind {
    /// It runs on the hosts of its play.
    Host(HostTaskKind),
    /// It runs once, on the controller.
    Controller(ControllerTaskKind),
}

impl TaskKind {
    /// The tasks that users need for playbooks of their own. The others are steps of the built-in playbooks.
    pub const USUAL: [&str; 8] = ["command", "copy", "systemd", "wait_for", "restart", "reboot", "snapshot", "health"];

    /// The task's name.
    #[must_use]
    pub fn name(&self) -> &'static str {
        match self {
            Self::Host(task) => task.name(),
            Self::Controller(task) => task.name(),
        }
    }

    /// The names of all tasks.
    pub fn names() -> impl Iterator<Item = &'static str> {
        HostTaskKind::ABOUT.iter().chain(ControllerTaskKind::ABOUT).map(|(name, _)| *name)
    }
}

/// The source of a task's parameters.
pub(crate) trait Parameters<'de> {
    type Error: serde::de::Error;

    fn read<T: Deserialize<'de>>(&mut self) -> Result<T, Self::Error>;
}
