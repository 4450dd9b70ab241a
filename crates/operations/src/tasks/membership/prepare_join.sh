# shellcheck shell=sh
# inputs: JOIN
# Stores the options for the first start of a new member in a static pod. kubeadm's manifest must not start that member.
require_own
stop_member
unretire
rm -f fence
printf %s "$JOIN" >.join.new
sync .join.new
mv -T .join.new join
sync .
