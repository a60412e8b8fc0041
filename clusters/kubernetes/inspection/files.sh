# shellcheck shell=sh
# Describes each file in the arguments that exists. Of a file's content, it prints only a hash, the server of a
# kubeconfig, and the files that it refers to but that are missing now or after a reboot.
now=$(date +%s)
for file; do
  [ -e "$file" ] || continue
  printf '\n@@ file %s\n' "$file"
  echo "filesystem=$(stat -fLc %T "$file")"
  [ -f "$file" ] || continue
  echo "age=$((now - $(stat -Lc %Y "$file")))"
  [ "$(stat -Lc %s "$file")" -lt 1000000 ] || continue
  echo "hash=$(sha256sum <"$file")"
  sed -n 's/^ *server: */server=/p' "$file"
  sed -nE 's#^ *(client-certificate|client-key|certificate-authority|clientCAFile|resolvConf): */#/#p' "$file" |
    while read -r other; do
      [ -e "$other" ] || echo "missing=$other"
      case $other in
        /tmp/*) echo "volatile=$other" ;;
        /run/systemd/resolve/*) systemctl -q is-enabled systemd-resolved 2>/dev/null || echo "volatile=$other" ;;
      esac
    done
done
true
