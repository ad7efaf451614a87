# Gives ctr the proxy, mirrors and certificates that Docker or containerd use on this machine. ctr downloads by itself,
# and reads the settings of neither. `run` includes this file, and sets `root`.

DAEMON_JSON=$root/etc/docker/daemon.json

# Prints the result of jq with these arguments on Docker's settings, if there are any.
docker_setting() {
  [ -s "$DAEMON_JSON" ] || return 0
  jq -r "$@" "$DAEMON_JSON" 2> /dev/null || echo "toolbox: warning: $DAEMON_JSON is invalid and is ignored" >&2
}

# Prints the machine's settings as NAME=VALUE. The first value of a name counts.
proxy_candidates() {
  local file
  env
  docker_setting '.proxies // {} | to_entries[] | "\(.key | sub("-"; "_"))=\(.value)"'
  systemctl show --property=Environment --value docker.service containerd.service 2> /dev/null | xargs -r -n1
  {
    systemctl show --property=EnvironmentFiles --value docker.service containerd.service 2> /dev/null
    echo "$root/etc/environment"
  } | while read -r file; do
    file=${file% (ignore_errors=*}
    [ -f "$file" ] && sed "s/^export //; s/[\"'\r]//g" "$file" && echo
  done
}

# Exports the proxy in both spellings: apt and curl read one, some other programs only the other.
export_proxy() {
  local name value
  local -A found=()
  while IFS='=' read -r name value; do
    case ${name,,} in http_proxy | https_proxy | no_proxy) : "${found[${name,,}]:=$value}" ;; esac
  done < <(proxy_candidates)
  for name in "${!found[@]}"; do
    if [ -n "${found[$name]}" ]; then export "$name=${found[$name]}" "${name^^}=${found[$name]}"; fi
  done
}

# Prints the folder for `ctr images pull --hosts-dir` for the registry $1. It may write one at $2.
hosts_folder() {
  local registry=$1 folder=$2 own=$root/etc/containerd/certs.d
  if [ -d "$own/$registry" ] || [ -d "$own/_default" ]; then
    echo "$own"
    return
  fi
  mkdir -p "$folder/$registry"
  local urls url host file certificates insecure
  insecure=$(docker_setting '."insecure-registries" // [] | .[] | sub("^https?://"; "")')
  if [ "$registry" = docker.io ]; then
    urls=$(docker_setting '."registry-mirrors" // [] | .[]')
  elif grep -qxF "$registry" <<< "$insecure"; then
    urls="https://$registry"$'\n'"http://$registry"
  fi
  if [ -z "$urls" ]; then
    # ctr understands Docker's folder of certificates as it is.
    echo "$root/etc/docker/certs.d"
    return
  fi
  while read -r url; do
    host=${url#*://} host=${host%%/*} certificates=
    printf '[host."%s"]\n  capabilities = ["pull", "resolve"]\n' "${url%/}"
    [[ $url == https://* ]] && grep -qxF "$host" <<< "$insecure" && echo '  skip_verify = true'
    for file in "$root/etc/docker/certs.d/$host"/*.crt; do [ -f "$file" ] && certificates+="\"$file\", "; done
    [ -z "$certificates" ] || echo "  ca = [${certificates%, }]"
  done <<< "$urls" > "$folder/$registry/hosts.toml"
  echo "$folder"
}
