# shellcheck shell=sh disable=SC2086
# inputs: ADDRESSES ENDPOINT UNIT
# Keeps clients on other machines from a learner, which would answer them with errors. Without a route for its answers, their
# connections wait, and they use the other members. A unit runs this, so that the rules end with it, and with a reboot.
rules() {
  for address in $ADDRESSES; do
    case $address in
      0.0.0.0) families=-4 from=all;;
      ::) families='-4 -6' from=all;;
      *:*) families=-6 from=$address;;
      *) families=-4 from=$address;;
    esac
    # 6 is TCP. Its name needs /etc/protocols.
    for family in $families; do ip $family rule "$1" from "$from" ipproto 6 sport "${ENDPOINT##*:}" blackhole || :; done
  done
}
case $1 in
  close) rules add;;
  # The controller ends this after the promotion, unless it was killed.
  wait) while sleep 2 && systemctl is-enabled --quiet "$UNIT" && ! healthy 5; do :; done;;
  open) rules del; rm -f "$0";;
esac
