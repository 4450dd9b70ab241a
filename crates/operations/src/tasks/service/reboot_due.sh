# shellcheck shell=sh
# inputs: REQUIRED
# Exits with 0 if the host is to be rebooted, with 4 if it booted less than an hour ago, and with 3 if REQUIRED is 1 and
# its updates need no reboot.

# When systemd started. A container has its own. The weekday is left out, and the abbreviation of another zone is ambiguous.
booted=$(TZ=UTC systemctl show -p UserspaceTimestamp --value)
booted=$(date -d "${booted#* }" +%s) || exit 1

if [ "$REQUIRED" = 0 ]; then
  if [ $(($(date +%s) - booted)) -lt 3600 ]; then exit 4; fi
  exit 0
fi
# Debian and Ubuntu; SUSE.
if [ -e /run/reboot-required ] || [ -e /run/reboot-needed ]; then exit 0; fi
# Fedora, RHEL and their relatives.
case $(needs-restarting -r 2>/dev/null || dnf --cacheonly needs-restarting -r 2>/dev/null </dev/null) in *'eboot is required'*) exit 0;; esac
# Everywhere: a kernel was installed since the host booted.
for kernel in /boot/vmlinuz-*; do
  if [ -e "$kernel" ] && [ "$(stat -c %Z "$kernel")" -gt "$booted" ]; then exit 0; fi
done
exit 3
