//! Tests against servers in this process.

mod served;
