# shellcheck shell=sh
# inputs: MEMBER NAME TEXT
# Installs the unit NAME with this TEXT. Without a text, it removes the unit. The marks stay with the member's data.
file=/etc/systemd/system/$NAME
if [ -z "$TEXT" ]; then
  systemctl disable --quiet --now "$NAME" 2>/dev/null || :
  rm -f "$file"
  systemctl daemon-reload
  exit
fi
printf %s "$TEXT" >"$file.new"
chmod 644 "$file.new"
sync "$file.new"
mv "$file.new" "$file"
systemctl enable --quiet "$NAME"
sync "${file%/*}" "${file%/*}/$MEMBER.wants"
systemctl restart "$NAME"
