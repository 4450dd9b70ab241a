//! Keeps clients away from a new member until it votes. Clients on its own host still reach it, and so does the controller.

use crate::tasks::install::rollback::parameters;
use model::cluster::{HostNode, MemberState};
use model::desired::config::listening;
use model::host::with_parameters;

/// The script that goes before the start of a member. Empty unless it is a learner.
pub(crate) fn before_start(node: &HostNode<'_>) -> String {
    let (MemberState::Added(id) | MemberState::Learner(id)) = node.member_state() else { return String::new() };
    let list = node.cluster.members.iter().flat_map(|members| members.list());
    if !list.into_iter().any(|member| member.id == id && member.learner) {
        return String::new();
    }
    let addresses: Vec<String> = listening(node.host, node.facts).iter().map(ToString::to_string).collect();
    let script = parameters(node.host, &[("ADDRESSES", &addresses.join(" "))], include_str!("hold_clients.sh"));
    let text = r#"if ! systemctl is-active --quiet "$HOLD"; then
  (umask 077; printf '%s' "$HOLD_SCRIPT" >"/run/$HOLD.sh")
  systemd-run --quiet --collect --unit="$HOLD" --description='keeps clients from a learner of etcd' \
    --property="ExecStartPre=/bin/sh /run/$HOLD.sh close" --property="ExecStopPost=/bin/sh /run/$HOLD.sh open" \
    /bin/sh "/run/$HOLD.sh" wait || rm -f "/run/$HOLD.sh"
fi
"#;
    with_parameters(&[("HOLD", &node.layout().learner_unit()), ("HOLD_SCRIPT", &script)], text)
}

/// The script that lets clients in.
pub(super) fn release(node: &HostNode<'_>) -> String {
    with_parameters(&[("HOLD", &node.layout().learner_unit())], "systemctl stop \"$HOLD\" 2>/dev/null || :\n")
}
