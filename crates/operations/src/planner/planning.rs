//! The one argument of the planner's functions.

use super::evidence::Evidence;
use super::next_pass::Remark;
use crate::request::Request;
use model::cluster::Cluster;

/// One call of the planner: what it decides on, and what it tells the user.
pub(crate) struct Planning<'a> {
    pub request: &'a Request,
    /// Observed through the request's inventory.
    pub cluster: &'a Cluster<'a>,
    pub evidence: &'a Evidence,
    pub remarks: &'a mut Vec<Remark>,
}
