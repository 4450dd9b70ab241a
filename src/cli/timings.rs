//! `-vv`, and `-v` with `-o json`: reports every round trip.

use crate::cli::context::Context;
use report::{Detail, Event, Reporter, TripPart};
use ssh::timing::{Trip, listen};

/// Reports every round trip from now on, if the user asked for it.
pub(super) fn report_round_trips(context: &Context, reporter: &Reporter) {
    let detail = context.global.detail();
    if detail == Detail::RoundTrips || (context.is_json() && detail == Detail::Tasks) {
        let reporter = reporter.clone();
        listen(move |trip| reporter.emit(event(trip)));
    }
}

fn event(trip: Trip) -> Event {
    let Trip { host, what, took, parts, sent, got, failed } = trip;
    let parts =
        parts.into_iter().map(|(what, took)| TripPart { what: what.to_owned(), seconds: took.as_secs_f64() }).collect();
    Event::RoundTrip { host, what, seconds: took.as_secs_f64(), parts, sent, got, failed }
}
