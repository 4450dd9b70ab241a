//! Uses the order of events to choose among the suspects of a symptom: a cause comes before its effect.

use super::cause::SlownessCause;
use super::evidence::{Evidence, Logged, Span};
use super::suspects::Suspect;

/// By how many seconds the times of two hosts may differ.
const HOST_CLOCK_TOLERANCE: f64 = 0.5;
/// By how many seconds the times of a host and the controller may differ. Only a larger difference is measured and corrected.
const CONTROLLER_CLOCK_TOLERANCE: f64 = 2.0;
/// A cause whose beginning is estimated may have begun so many seconds earlier.
const ESTIMATE_TOLERANCE: f64 = 4.0;

/// Returns the index of the suspect that has caused `symptom`. That is the first one that fits and began in time, unless it was
/// over and a newer fault had begun.
pub(super) fn choose_cause(evidence: &Evidence, suspects: &[Suspect], symptom: Logged<'_>) -> Option<usize> {
    let mut chosen_index: Option<usize> = None;
    for (index, suspect) in suspects.iter().enumerate() {
        if !suspect.covers(symptom) || !may_have_begun_before(evidence, suspect, symptom) {
            continue;
        }
        if chosen_index.is_none_or(|chosen| is_superseded(&suspects[chosen], suspect, symptom)) {
            chosen_index = Some(index);
        }
    }
    chosen_index
}

/// Whether the suspect may have begun before the symptom was logged. If not, it cannot be the symptom's cause.
pub(super) fn may_have_begun_before(evidence: &Evidence, suspect: &Suspect, symptom: Logged<'_>) -> bool {
    let (logging_host, burst) = symptom;
    let tolerance = match &suspect.cause {
        SlownessCause::Run(_) => CONTROLLER_CLOCK_TOLERANCE,
        cause if cause.host() == Some(logging_host) => 0.0,
        _ => HOST_CLOCK_TOLERANCE,
    };
    // A frozen member logs nothing, so the time of its own messages needs no tolerance.
    let Span(suspected_beginning, _) = suspect.span;
    if suspect.cause == SlownessCause::Frozen(logging_host) && burst.last < suspected_beginning {
        return false;
    }
    find_earliest_beginning(evidence, suspect) <= burst.last + tolerance
}

/// Returns the earliest time at which the suspect can have begun, in seconds since 1970.
fn find_earliest_beginning(evidence: &Evidence, suspect: &Suspect) -> f64 {
    let Span(beginning, _) = suspect.span;
    match &suspect.cause {
        // A member that a run starts was down before that run.
        SlownessCause::Run(command) if suspect.is_outage => {
            let run = evidence.runs.iter().find(|run| run.command == *command && run.span.meets(suspect.span));
            run.map_or(beginning, |run| beginning.max(run.span.0))
        }
        // Memory is short before the kernel kills a process.
        SlownessCause::OomKill(_) => beginning - ESTIMATE_TOLERANCE,
        _ if suspect.is_beginning_estimated => beginning - ESTIMATE_TOLERANCE,
        _ => beginning,
    }
}

/// Whether `newer` explains the symptom better than `older`, because it is a fault that began between the end of `older` and
/// the symptom. Both suspects fit the symptom.
fn is_superseded(older: &Suspect, newer: &Suspect, symptom: Logged<'_>) -> bool {
    let (_, burst) = symptom;
    let Span(_, older_end) = older.span;
    let Span(newer_beginning, _) = newer.span;
    let Span(symptom_beginning, symptom_end) = burst.span();
    let was_older_over = older_end < symptom_beginning && older_end <= newer_beginning;
    // A member that catches up after `older` is slow by itself, and so is all work that has piled up.
    let is_catching_up =
        burst.is_local() || newer.cause.is_of_clients() || matches!(newer.cause, SlownessCause::Work(..));
    if !was_older_over || is_catching_up || newer.cause.is_planned() {
        return false;
    }
    // A planned restart rarely has late effects, so it also yields to a fault whose beginning is uncertain.
    newer_beginning <= symptom_end || older.cause.is_planned()
}
