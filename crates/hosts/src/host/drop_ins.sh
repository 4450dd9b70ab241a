# shellcheck shell=sh
# inputs: CONFIG UNIT UNIT_FILE
# Reports what the unit's drop-ins do to etcd's variables and memory. It reads the files, since systemd may not have loaded them yet.

# report_drop_ins: reports each drop-in of the unit. Of two with the same name, the one that systemd uses comes first.
report_drop_ins() {
  for unit_name in "$UNIT" "${UNIT%%@*}@.service" "${UNIT%%-*}-.service" service; do
    # `systemctl set-property` writes to the first two folders.
    for folder in "${UNIT_FILE%/*}.control" /run/systemd/system.control \
      "${UNIT_FILE%/*}" /run/systemd/system /usr/local/lib/systemd/system /usr/lib/systemd/system /lib/systemd/system; do
      for drop_in in "$folder/$unit_name.d"/*.conf; do
        if [ "$drop_in" = "$BOOT_DROP_IN" ]; then continue; fi
        # A link to /dev/null has no lines, but hides a later file of its name.
        if [ -e "$drop_in" ]; then v drop-in "$drop_in"; fi
        if [ -f "$drop_in" ] && [ -r "$drop_in" ]; then report_drop_in <"$drop_in"; fi
      done
    done
  done
}

# report_drop_in: reports the lines of its input that set or remove variables, or limit the memory.
report_drop_in() {
  # Without `-r`, `read` joins continued lines, as systemd does. The last line may lack its end.
  # shellcheck disable=SC2162
  while IFS=' 	=' read directive value || [ -n "$directive" ]; do
    value=${value%[[:cntrl:]]}
    case $directive in
      EnvironmentFile) report_environment_files "${value#-}";;
      UnsetEnvironment) v drop-in-unsets "$value";;
      MemoryHigh|MemoryMax|MemoryLimit) v drop-in-memory "$directive=$value";;
      # Only the names, since the line may have secrets.
      Environment) for word in $value; do case $word in ETCD_*=*|?ETCD_*=*) v drop-in-default "${word%%=*}";; esac; done;;
    esac
  done
}

# report_environment_files PATTERN: reports the options of etcd in these files. An empty pattern makes systemd forget all earlier files.
report_environment_files() (
  if [ -z "$1" ]; then v drop-in-resets yes; exit; fi
  pattern=$1 stem=${UNIT%.service}
  case $pattern in
    *%*) pattern=$(printf %s "$pattern" | sed "s|%n|$UNIT|g; s|%N|$stem|g; s|%p|${stem%%@*}|g; s|%i|${stem#*@}|g; s|%E|/etc|g");;
  esac
  # The pattern may have wildcards and spaces.
  IFS=
  for file in $pattern; do
    case $file in "$CONFIG/etcd.conf"|"$CONFIG/active/etcd.conf") v drop-in-reads-ours yes; continue;; esac
    if [ ! -f "$file" ]; then continue; fi
    variables=$(head -c 65536 "$file" 2>/dev/null | grep '^[[:space:]]*ETCD_' | grep -v '^[^=]*PASSWORD' | base64 -w 0)
    v drop-in-reads "$variables $file"
  done
)
