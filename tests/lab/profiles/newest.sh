# shellcheck shell=bash disable=SC2034,SC2154
# Debian sid with cgroups v2, logind, and an sshd that answers before the boot has finished. `lab` sources this file.

# A current systemd refuses cgroups v1, which this machine may have.
export SYSTEMD_NSPAWN_UNIFIED_HIERARCHY=1

profile_suite() { echo sid; }

profile_disk() { rm "$2/etc/systemd/system/systemd-logind.service" "$2/etc/systemd/system/ssh.service.d/lab.conf"; }
