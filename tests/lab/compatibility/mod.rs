//! The recorded JSON fields, clusters of earlier releases, and clusters of other tools.

pub mod adopted_units;
pub mod adoption;
pub mod json_fields;
pub mod layout1;
pub mod lost_password;
pub mod released;
pub mod takeover;
