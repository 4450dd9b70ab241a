//! Plays the states of `tests/states` with a user who does only what the program says.
//!
//! `ETCD_HA_SIM_STATES` chooses the states: `sample`, `one-host`, `pods`, `full`, or states in their text form, with spaces between.
//! `ETCD_HA_SIM_TRACES` names a folder for the trace of each failed state.

mod advice;
mod by_hand;
mod rescue;
mod set_up;
mod survey;
mod table;
mod truth;

pub use by_hand::take_manual_step;
pub use rescue::play_state;
pub use survey::check_states;
