//! The macro behind the lists of tasks.

/// Declares an enum of all tasks. A task's module is its name in playbooks.
macro_rules! tasks {
    ($(#[$enum_doc:meta])* $enum:ident: $trait:ident on $state:ty, with $context:ty {
         $(#[doc = $doc:literal] $group:ident :: $module:ident :: $kind:ident),* $(,)?
     }
     of the engine { $(#[doc = $own_doc:literal] $own_group:ident :: $own_module:ident :: $own_kind:ident),* $(,)? }) => {
        $(#[$enum_doc])*
        #[derive(Debug, Clone, PartialEq)]
        pub enum $enum {
            $(#[doc = $doc] $kind($group::$module::$kind),)*
            $(#[doc = $own_doc] $own_kind($own_group::$own_module::$own_kind),)*
        }

        impl $enum {
            /// Each task's name in playbooks, and a sentence about it.
            pub const ABOUT: &'static [(&'static str, &'static str)] = &[$((stringify!($module), $doc)),*];

            /// The tasks that only the engine runs.
            pub(crate) const OWN: &'static [&'static str] = &[$(stringify!($own_module)),*];

            /// The task's name.
            #[must_use]
            pub fn name(&self) -> &'static str {
                match self {
                    $(Self::$kind(_) => stringify!($module),)*
                    $(Self::$own_kind(_) => stringify!($own_module),)*
                }
            }

            /// Reads a task's parameters from a playbook. `None` if there is no such task.
            fn read<'de, P: entry::Parameters<'de>>(name: &str, parameters: &mut P) -> Option<Result<Self, P::Error>> {
                match name {
                    $(stringify!($module) => Some(parameters.read().map(Self::$kind)),)*
                    _ => None,
                }
            }

            /// Makes the change.
            pub(crate) fn apply<'a>(
                &'a self,
                state: &'a $state,
                context: &'a $context,
            ) -> futures::future::LocalBoxFuture<'a, Result<(), TaskError>> {
                match self {
                    $(Self::$kind(task) => Box::pin($trait::apply(task, state, context)),)*
                    $(Self::$own_kind(task) => Box::pin($trait::apply(task, state, context)),)*
                }
            }
        }

        impl std::ops::Deref for $enum {
            type Target = dyn $trait;

            fn deref(&self) -> &Self::Target {
                match self {
                    $(Self::$kind(task) => task,)*
                    $(Self::$own_kind(task) => task,)*
                }
            }
        }
    };
}
