# shellcheck shell=sh
# Describes each file in the arguments that exists. Of a file's content, it prints only a hash, the server of a
# kubeconfig, and the files that a kubeconfig refers to but that are missing.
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
  sed -nE 's#^ *(client-certificate|client-key|certificate-authority|clientCAFile): */#/#p' "$file" |
    while read -r other; do [ -e "$other" ] || echo "missing=$other"; done
done
true
