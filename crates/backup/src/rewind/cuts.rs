//! Where one burst of deletions is really two: an accident, and a deletion on purpose shortly before or after it.
//!
//! Without times, no single sign tells them apart: a script has pauses, too, and clients go on writing while it runs.

/// The pace of a burst is judged by so many gaps on either side.
const NEARBY: usize = 8;

/// One request of a burst.
pub(super) struct Request<'a> {
    pub revision: i64,
    /// What its keys begin with.
    pub prefix: &'a [u8],
    pub has_one_key: bool,
    /// Whether a key that is deleted from here on was written since the request before, and whether it had been deleted before that.
    pub follows_write: bool,
    pub follows_return: bool,
}

fn median(gaps: &[i64]) -> Option<i64> {
    let mut gaps = gaps.to_vec();
    gaps.sort_unstable();
    gaps.get(gaps.len().checked_sub(1)? / 2).copied()
}

pub(super) fn folder(key: &[u8]) -> &[u8] {
    &key[..key.iter().rposition(|byte| *byte == b'/').map_or(0, |at| at + 1)]
}

/// The innermost folder that has all these requests.
fn common_folder<'a>(requests: &[Request<'a>]) -> &'a [u8] {
    let common = |one: &'a [u8], other: &'a [u8]| &one[..one.iter().zip(other).take_while(|(a, b)| a == b).count()];
    folder(requests.iter().map(|request| request.prefix).reduce(common).unwrap_or_default())
}

/// For each request, whether another event begins with it. Kubernetes deletes what an object owns with pauses and in other folders, so
/// its bursts are only cut at a write.
pub(super) fn cuts(requests: &[Request<'_>], is_kubernetes: bool) -> Vec<bool> {
    let gaps: Vec<i64> = requests.windows(2).map(|pair| pair[1].revision - pair[0].revision - 1).collect();
    let is_pause = |gap: usize| {
        let (before, after) =
            (&gaps[gap.saturating_sub(NEARBY)..gap], &gaps[gap + 1..gaps.len().min(gap + 1 + NEARBY)]);
        let pace = median(before).into_iter().chain(median(after)).min().unwrap_or(0);
        gaps[gap] > 4 * pace + 4
    };
    let begins_event = |at: usize| {
        let (earlier, later) =
            (&requests[at.saturating_sub(NEARBY)..at], &requests[at..requests.len().min(at + NEARBY)]);
        let (last, next) = (&requests[at - 1], &requests[at]);
        let sizes_differ = last.has_one_key != next.has_one_key;
        if (gaps[at - 1] == 0 && !sizes_differ) || (is_kubernetes && !next.follows_write) {
            return false;
        }
        // Writes prove nothing if they come between most deletions on both sides.
        let is_busy =
            |side: &[Request<'_>]| 2 * side.iter().filter(|request| request.follows_write).count() > side.len();
        let has_write =
            next.follows_write && !(is_busy(&later[1..]) && (at == 1 || is_busy(&earlier[1..])) && !is_pause(at - 1));
        let is_alone = at == 1 || at == gaps.len() || is_pause(at - 2) || is_pause(at);
        let stays_in_folder = |side: &[Request<'_>]| requests.len() == 2 || side.len() > 1 || !side[0].has_one_key;
        let leaves = |side: &[Request<'_>], other: &Request<'_>| {
            stays_in_folder(side) && !other.prefix.starts_with(common_folder(side))
        };
        let is_elsewhere = leaves(later, last) || leaves(earlier, next);
        // A client can write once or twice just after the first key of a script, or before the last one.
        let is_apart = is_elsewhere || sizes_differ || 3 * gaps[at - 1] >= earlier.len().max(later.len()) as i64;
        let signs = [
            is_pause(at - 1),
            has_write,
            has_write && next.follows_return,
            is_elsewhere,
            sizes_differ,
            is_alone && is_apart && requests.len() > 2,
        ];
        signs.into_iter().filter(|is| *is).count() >= 2
    };
    (0..requests.len()).map(|at| at > 0 && begins_event(at)).collect()
}
