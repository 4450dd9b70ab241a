# shellcheck shell=sh
# inputs: ACCOUNT AGAIN INSTALLERS
# Facts about the machine, which do not depend on a member.

has_program() { command -v "$1" >/dev/null 2>&1; }

# Reports the kernel and the architecture, unless the controller has them from an earlier observation.
report_platform() {
  if [ -z "$AGAIN" ]; then v uname "$(uname -sm)"; fi
}

# Reports the effective user ID of this script, and whether sudo logs its input. Reading /proc saves a process.
report_login() {
  while read -r status_key _ effective_uid _; do
    if [ "$status_key" = Uid: ]; then break; fi
  done 2>/dev/null <"/proc/$$/status" || effective_uid=$(id -u)
  v uid "$effective_uid"
  if input_logged; then v input-logged yes; fi
}

# Reports the IDs by which the controller recognizes this machine, and notices a reboot.
report_machine_ids() {
  if [ -r /etc/machine-id ]; then report_first_line machine-id /etc/machine-id; fi
  if [ -r /proc/sys/kernel/random/boot_id ]; then report_first_line boot-id /proc/sys/kernel/random/boot_id; fi
}

# Reports the required and the optional programs that the host lacks, and the package manager that could install them.
report_programs() {
  for required in systemctl journalctl tar gzip grep sed find sha256sum base64 stat mktemp mkfifo tee readlink df tr sync \
    timeout flock systemd-run; do
    if ! has_program "$required"; then v missing "$required"; fi
  done
  for optional in ss ip; do
    if ! has_program "$optional"; then v lacks "$optional"; fi
  done
  if has_program kubeadm; then v has-kubeadm yes; fi
  for installer in $INSTALLERS; do
    if has_program "$installer"; then v installer "$installer"; break; fi
  done
}

# report_selinux_labels FOLDER...: on a host with SELinux, reports the program that sets labels, and the labels of the folders.
report_selinux_labels() {
  if [ ! -r /sys/fs/selinux/enforce ]; then return 0; fi
  if has_program semanage; then
    v selinux semanage
    report_default_labels "$@"
  else
    v selinux chcon
  fi
  stat -L -c 'label %C %n' "$@" 2>/dev/null || :
}

# report_default_labels FOLDER...: reports the label that the SELinux policy gives each folder, if a rule can name that folder.
report_default_labels() {
  contexts=$(file_contexts)
  for labelled_folder; do
    default_label=$({
      cd -P "$labelled_folder" && path_in_policy "$contexts" "$PWD" >/dev/null && exec matchpathcon -n "$PWD"
    } 2>/dev/null) || continue
    v default-label "$default_label $labelled_folder"
  done
}

# Reports what a boot mounts: the mount points in /etc/fstab, and the names of all mount units.
report_boot_mounts() {
  if [ -r /etc/fstab ]; then
    # The last line may lack its line break.
    while read -r device mount_point _ || [ -n "$device" ]; do
      case $device in ''|'#'*) continue;; esac
      v boot-mount "$mount_point"
    done </etc/fstab
  fi
  for mount_unit in /etc/systemd/system/*.mount /usr/lib/systemd/system/*.mount /run/systemd/generator*/*.mount; do
    if [ -f "$mount_unit" ]; then v boot-mount "${mount_unit##*/}"; fi
  done
}

# Reports etcd's account if it exists. Sets `etcd_user` to that account, or else to root.
report_account() {
  # The shell looks up the home folder of a user without a program.
  account_home=
  eval "account_home=~$ACCOUNT"
  etcd_user=root
  if [ "$account_home" != "~$ACCOUNT" ] || id -u "$ACCOUNT" >/dev/null 2>&1; then
    v account "$ACCOUNT"
    etcd_user=$ACCOUNT
  fi
}

# Reports the host's time, unless the controller knows the clock's offset from an earlier observation.
report_clock() {
  if [ -z "$AGAIN" ]; then v clock "$(date +%s.%N)"; fi
}
