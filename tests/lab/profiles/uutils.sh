# shellcheck shell=bash disable=SC2034,SC2154
# The coreutils and the sudo of new Ubuntu releases, DNS names, and another time zone and locale on each machine. `lab` sources this file.

DOMAIN=corp.test
# `date` does not know HKT, and takes CST for Chicago's. systemd prints no time in UTC for Reykjavik.
ZONES=(Asia/Kathmandu Asia/Hong_Kong Atlantic/Reykjavik Asia/Shanghai)
LOCALES=(fr_FR de_DE tr_TR zh_CN)

# Prints the folder of a compiled locale.
compiled() {
  local folder=$BASE/locales/$1.UTF-8
  mkdir -p "$BASE/locales"
  (flock 8; [ -e "$folder/LC_IDENTIFICATION" ] || localedef --no-archive -i "$1" -f UTF-8 "$folder") 8>"$BASE/locales/lock"
  echo "$folder"
}

hosts_file() { local node; for node in node0{1..9}; do echo "$(address "$node") $node.$DOMAIN"; done; }

profile_disk() {
  local root=$2 place=$((10#${1#node} % 4)) old program
  cp -a --remove-destination "$("$HERE/programs" uutils)/usr" "$root"
  for program in "$root"/usr/lib/cargo/bin/coreutils/*; do
    [ ! -e "$root/usr/bin/${program##*/}" ] || ln -sf "${program#"$root"}" "$root/usr/bin/"
  done
  # The `mv` of the older uutils is refused. Its `od` is like that of Ubuntu 26.04.
  old=$("$HERE/programs" old-uutils)
  cp --remove-destination "$old/usr/bin/coreutils" "$root/usr/bin/od"
  cp -an "$old"/usr/lib/*-linux-gnu "$root/usr/lib"
  install -m 4755 "$old/usr/lib/cargo/bin/sudo" "$root/usr/bin/sudo"
  hosts_file >>"$root/etc/hosts"
  ln -sf "/usr/share/zoneinfo/${ZONES[place]}" "$root/etc/localtime"
  cp -a "$(compiled "${LOCALES[place]}")" "$root/usr/lib/locale"
  echo "LANG=${LOCALES[place]}.UTF-8" | tee "$root/etc/default/locale" >"$root/etc/locale.conf"
}

profile_controller() {
  { cat /etc/hosts; hosts_file; } >/mnt/hosts
  mount --bind /mnt/hosts /etc/hosts
  LOCPATH=$(dirname "$(compiled pt_BR)")
  export LOCPATH LANG=pt_BR.UTF-8 TZ=America/St_Johns
}
