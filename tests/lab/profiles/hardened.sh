# shellcheck shell=bash disable=SC2034,SC2154
# Hosts and a controller with settings of the STIGs and CIS benchmarks for Ubuntu and RHEL. `lab` sources this file.
# The time limits are shorter, and the sessions fewer, than those rules ask for, so that a test reaches them.

# FIPS 140-2 has no Ed25519. The file of the user's key keeps its name.
KEY_TYPE=ecdsa
BASTION=node60
PASSWORD='correct horse'

profile_suite() { if [ "$1" = bookworm ]; then echo firewalls; else echo "$1"; fi; }

profile_disk() {
  local node=$1 root=$2 forbids=yes
  [ "$node" != "$BASTION" ] || forbids=no
  cat >"$root/etc/ssh/sshd_config.d/00-hardened.conf" <<END
PermitRootLogin no
PasswordAuthentication no
MaxAuthTries 4
MaxStartups 10:30:60
LoginGraceTime 60
LogLevel VERBOSE
KexAlgorithms ecdh-sha2-nistp256,ecdh-sha2-nistp384,ecdh-sha2-nistp521,diffie-hellman-group-exchange-sha256
Ciphers aes256-ctr,aes256-gcm@openssh.com,aes192-ctr,aes128-ctr,aes128-gcm@openssh.com
MACs hmac-sha2-512,hmac-sha2-512-etm@openssh.com,hmac-sha2-256,hmac-sha2-256-etm@openssh.com
HostKeyAlgorithms ecdsa-sha2-nistp256,ecdsa-sha2-nistp384,rsa-sha2-512,rsa-sha2-256
PubkeyAcceptedAlgorithms ecdsa-sha2-nistp256,ecdsa-sha2-nistp384,rsa-sha2-512,rsa-sha2-256
RekeyLimit 16M 1h
Compression no
DisableForwarding $forbids
MaxSessions 2
ChannelTimeout session*=15s
ClientAliveInterval 15
ClientAliveCountMax 3
Banner /etc/issue.net
END
  echo 'Authorized use only. All activity is monitored.' | tee "$root/etc/issue.net" >"$root/etc/motd"
  cat >"$root/etc/sudoers.d/ops" <<END
Defaults requiretty, use_pty, timestamp_timeout=0, umask=0077, lecture=always, logfile=/var/log/sudo.log
ops ALL=(ALL) ALL
END
  echo "ops:$PASSWORD" | chroot "$root" chpasswd -c SHA512
  sed -i 's/^UMASK.*/UMASK 077/' "$root/etc/login.defs"
  echo 'session optional pam_umask.so umask=077 nousergroups' >>"$root/etc/pam.d/common-session"
  echo 'readonly TMOUT=900; export TMOUT; umask 077' | tee "$root/etc/profile.d/hardened.sh" >"$root/home/ops/.bashrc"
  ln -sf bash "$root/bin/sh"
  echo Storage=volatile >>"$root/etc/systemd/journald.conf"
  # systemd mounts nothing over what the container has mounted.
  cat >"$root/etc/systemd/system/ssh.service.d/noexec.conf" <<'END'
[Service]
ExecStartPre=/bin/sh -ec 'for at in /tmp /var/tmp /dev/shm /home /root; do \
  mountpoint -q $$at || mount --bind $$at $$at; mount -o remount,bind,noexec,nosuid,nodev $$at; done'
END
}

# The second rule is the one that an administrator adds for etcd. A test of `firewall: manage` deletes it.
profile_started() {
  [ "$1" != "$BASTION" ] && [ -e "$LAB/$1/m/usr/sbin/ufw" ] && ! grep -q ^ENABLED=yes "$LAB/$1/m/etc/ufw/ufw.conf" || return 0
  "$HERE/lab" exec "$1" sh -ec "sed -i s/^LOGLEVEL=.*/LOGLEVEL=off/ /etc/ufw/ufw.conf
    ufw allow from $(address "$BASTION") to any port 22 proto tcp; ufw allow 2379:2380/tcp; ufw --force enable" >/dev/null
}

profile_ssh_config() { printf 'Host * !%s\n  ProxyJump %s\n' "$(address "$BASTION")" "$(address "$BASTION")"; }

profile_controller() {
  local at
  for at in /tmp "$HOME" "$PWD"; do mount --bind "$at" "$at"; mount -o remount,bind,noexec "$at"; done
  cd "$PWD" || return
  umask 077
  export ETCD_HA_BECOME_PASS_COMMAND="echo '$PASSWORD'"
}
