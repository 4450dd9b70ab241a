# shellcheck shell=sh disable=SC2164
# inputs: ENDPOINT PEER_PORT RUN_ROLLBACK TIMER UNIT UNIT_FILE
# Functions to start, ask and roll back a member. The working folder is the one with the generations.

# etcdctl reaches the member without a proxy.
export NO_PROXY='*'

# link NAME TARGET: points a link to a generation, in one step.
link() { ln -sfn "$2" ".$1.new" && mv -T ".$1.new" "$1"; }

# digest LINK: what a process depends on, by the name of the generation.
digest() { set -- "$(readlink "$1" 2>/dev/null)"; set -- "${1##*/}"; echo "${1%%-*}"; }

# version LINK: the release of a generation.
version() { set -- "$(readlink "$1/bin" 2>/dev/null)"; echo "${1##*/}"; }

# running: the digest with which the member's process was started, or `found` if another unit started it.
running() {
  pid=$(systemctl show "$UNIT" -p MainPID --value)
  [ "$pid" -gt 0 ] && read -r name 2>/dev/null <"/proc/$pid/comm" && tr '\0' '\n' <"/proc/$pid/environ" 2>/dev/null | {
    started=
    while IFS= read -r line; do
      is_spawning "$name" || started=found
      case $line in HA_GENERATION=*) started=${line#*=}; break;; esac
    done
    echo "$started"
  }
}

# healthy SECONDS: whether the member serves a linearizable read. A full database is no failure: a change that gives it a
# higher quota must stay.
healthy() {
  # A server certificate that is managed elsewhere may not be valid for clients.
  serves "$1" server || { [ -d generations/found-0 ] && [ -f active/ssl/peer.pem ] && serves "$1" peer; }
}

# serves SECONDS CERTIFICATE
serves() {
  pair=active/ssl/$2
  set -- "$1" "$OPENED" --endpoints "$ENDPOINT"
  case $ENDPOINT in https:*) set -- "$@" --cacert active/ssl/ca.pem --cert "$pair.pem" --key "$pair-key.pem";; esac
  # etcd asks for the user only after a quorum has confirmed the read.
  case $(open_etcdctl active/bin; timeout "$@" endpoint health 2>&1 6<&6) in
    *CORRUPT*) false;; *'is healthy'*|*'Active Alarm(s): NOSPACE'*|*'etcdserver: user name is empty'*) :;; *) false;;
  esac
}

# hasten_stop ROUNDS: closes connections for which a member that is about to stop would only wait. Clients lose theirs after every
# ROUNDS rounds of 0.05 s. Runs in the background, and must not keep the script's output open.
hasten_stop() {
  exec >/dev/null 2>&1
  pid=$(systemctl show "$UNIT" -p MainPID --value)
  round=0
  while sleep 0.05 && [ -d "/proc/$pid" ]; do
    round=$((round + 1))
    if [ $((round % 20)) = 0 ] && [ "$(systemctl show "$UNIT" -p ActiveState --value)" != deactivating ]; then break; fi
    if ! listens "$PEER_PORT"; then
      # The member has left the others, and waits up to 1 s for connections that they are opening.
      ss -K state established "( sport = :$PEER_PORT )"
    elif [ $((round % $1)) = 0 ]; then
      # It waits up to 7 s for clients that came back and watch keys.
      ss -K state established "( sport = :${ENDPOINT##*:} )"
      # A former leader has asked every member for its version, and waits for the answer of a host that is gone, up to 15 minutes.
      ss -Htnp state established | grep "pid=$pid," | while read -r _ _ from to _; do ss -K src "$from" dst "$to"; done
    fi
  done
}

# drain [PID]: sends gRPC clients to the other members before the unit closes their connections, since an API server of Kubernetes repeats no
# write. After SIGTERM, etcd tells them to go, and they send again what it has not begun. What it has begun, it cancels.
# PID is the unit's main process, if the caller has just asked for it.
drain() {
  pid=${1:-$(systemctl show "$UNIT" -p MainPID --value)} port=${ENDPOINT##*:}
  if [ "$pid" = 0 ] || ! command -v ss >/dev/null; then return; fi
  # Only clients on other machines count. The ends of a connection within the host have the same address.
  ss -Htn state established "( sport = :$port )" | {
    while read -r _ _ own other _; do if [ "${own%:*}" != "${other%:*}" ]; then exit 0; fi; done
    exit 1
  } || return 0
  # The HTTP gateway would answer with errors, after which Patroni demotes its primary. It calls the member over a connection of its
  # own, which is idle unless it has sent more than its handshake, and something within the last minute.
  ss -HtinpO state established "( dport = :$port )" | {
    while read -r line; do
      case $line in *"pid=$pid,"*) ;; *) continue;; esac
      sent=${line##*data_segs_out:} idle=0
      case $line in *lastsnd:*) idle=${line##*lastsnd:};; esac
      [ "${sent%% *}" -le 8 ] 2>/dev/null || [ "${idle%% *}" -gt 60000 ] || exit 1
    done
  } || return 0
  # etcd ends one listener after the other, and would wait for the clients of that for the host itself.
  ss -K state established "( sport = :$port and dst 127.0.0.0/8 )" >/dev/null 2>&1 || :
  kill "$pid" 2>/dev/null || :
  # Watches never finish.
  for _ in 1 2 3 4 5 6 7 8 9 10; do if [ -d "/proc/$pid" ] && listens "$PEER_PORT"; then sleep 0.05; fi; done
}

# has_unit: whether there is a unit, which may be that of a package.
has_unit() { [ -e "$UNIT_FILE" ] || [ "$(systemctl show "$UNIT" -p LoadState --value)" = loaded ]; }

# stop_member: stops the member, without the waits that `hasten_stop` describes.
stop_member() { stop_hastened 20; }

# stop_hastened ROUNDS: the same, with that argument for `hasten_stop`.
stop_hastened() { stop_dependents; stop_dependents_timer; thaw_unit; hasten_stop "$1" & stop_thawed_unit; }

# install_unit ENABLED: copies the active generation's unit to systemd if it differs, and enables it if ENABLED is empty.
install_unit() {
  if [ -d active/drop-ins ]; then install_found_unit; return; fi
  copied=
  # The drop-ins of a unit that is taken over would apply to ours. The mark goes once they are gone.
  if [ -d generations/found-0 ] && [ "$(head -n 1 "$UNIT_FILE" 2>/dev/null)" != "$(head -n 1 active/etcd.service)" ]; then
    : >generations/found-0/.replaced
  fi
  if [ "$(sha256sum <active/etcd.service)" != "$(sha256sum 2>/dev/null <"$UNIT_FILE")" ]; then
    cp active/etcd.service "$UNIT_FILE.new" && sync "$UNIT_FILE.new" && mv -T "$UNIT_FILE.new" "$UNIT_FILE" && sync "${UNIT_FILE%/*}"
    copied=yes
  fi
  if [ -e generations/found-0/.replaced ]; then
    for file in generations/found-0/drop-ins/*; do if [ -f "$file" ]; then rm -f "$UNIT_FILE.d/${file##*/}"; fi; done
    # The links may lead to a package's file.
    systemctl reenable --quiet "$UNIT"
    sync "${UNIT_FILE%/*}"
    rm -f generations/found-0/.replaced
  fi
  # `enable` reloads systemd, too, which takes up to half a second.
  if [ -z "$1" ]; then systemctl enable --quiet "$UNIT"; elif [ -n "$copied" ]; then systemctl daemon-reload; fi
}

# install_found_unit: brings back the unit that a takeover has found. Without a file of its own, it is that of a package.
install_found_unit() {
  if [ -e "$BOOT_DROP_IN" ]; then rm -f "$BOOT_DROP_IN" "$BOOT_SCRIPT"; rmdir "$UNIT_FILE.d" 2>/dev/null || :; fi
  for file in active/drop-ins/*; do
    if [ -f "$file" ]; then mkdir -p "$UNIT_FILE.d"; cp -a "$file" "$UNIT_FILE.d"; sync "$UNIT_FILE.d/${file##*/}"; fi
  done
  if [ -e active/unit ]; then
    cp -a active/unit "$UNIT_FILE.new" && sync "$UNIT_FILE.new" && mv -T "$UNIT_FILE.new" "$UNIT_FILE"
  else
    rm -f "$UNIT_FILE"
  fi
  sync "${UNIT_FILE%/*}"
  systemctl reenable --quiet --no-reload "$UNIT" 2>/dev/null || :
  # A process of ours still gets the stop of our unit, which closes the connections of clients first.
  case $(running) in ''|found) systemctl daemon-reload;; esac
  if [ -s active/held ]; then xargs apt-mark unhold <active/held >/dev/null 2>&1 || :; fi
}

# reload: has systemd read the unit if it has changed. It does not notice a found one, whose file is older than ours.
reload() {
  if [ -d active/drop-ins ] || [ "$(systemctl show "$UNIT" -p NeedDaemonReload --value)" = yes ]; then systemctl daemon-reload; fi
}

# prune: deletes generations that no link leads to.
prune() {
  for generation in generations/* generations/.incoming.*; do
    # shellcheck disable=SC3013
    for link in active fallback newer previous generations/found-0; do if [ "$link" -ef "$generation" ]; then continue 2; fi; done
    if [ -e "$generation" ] || [ -L "$generation" ]; then rm -rf "$generation"; fi
  done
}

# may_have_transient_unit NAME: whether systemd has the file of a unit that `systemd-run` has created. A failed unit keeps its file.
# Without the folder there is no way to tell, and the answer is yes. The test is much faster than a call of systemctl.
may_have_transient_unit() { [ -e "/run/systemd/transient/$1" ] || [ ! -d /run/systemd/transient ]; }

# stop_timer: cancels the scheduled rollback, and waits for one that is already running.
stop_timer() {
  if may_have_transient_unit "$TIMER.timer"; then systemctl stop "$TIMER.timer" 2>/dev/null || :; fi
  if ! may_have_transient_unit "$TIMER.service" && ! may_have_transient_unit "$TIMER-now.service"; then return 0; fi
  while case $(systemctl is-active "$TIMER.service" "$TIMER-now.service") in *activating*) :;; *) false;; esac; do sleep 0.2; done
}

# start_timer SECONDS: has the host roll its last change back after that time, and again every half minute as long as the
# member is starting and makes progress.
start_timer() {
  if may_have_transient_unit "$TIMER.service"; then systemctl reset-failed "$TIMER.service" 2>/dev/null || :; fi
  systemd-run --quiet --unit="$TIMER" --description='rolls back the last change of etcd' --on-active="$1" --on-unit-inactive=30 \
    --timer-property=AccuracySec=1s --property=Type=oneshot --property=TimeoutStartSec=180 /bin/sh -c "$RUN_ROLLBACK"
}

# renew_timer SECONDS: starts the timer of a change that an earlier run activated again, since it is about to expire.
renew_timer() {
  since=$(systemctl show "$TIMER.timer" -p ActiveEnterTimestampMonotonic --value)
  read -r up _ </proc/uptime
  if [ -e rollback.sh ] && [ $((${up%.*} - ${since:-0} / 1000000)) -gt 5 ]; then stop_timer; start_timer "$1"; fi
}

# confirm: the member is healthy with its last change.
confirm() {
  require_own
  if [ -L newer ]; then
    rm -f newer
  elif [ -L fallback ]; then
    if [ "$(readlink fallback)" = "$(readlink active)" ]; then rm -f fallback; else mv -T fallback previous; fi
  fi
  rm -f rollback.sh rolled-back
  prune
  sync .
}
