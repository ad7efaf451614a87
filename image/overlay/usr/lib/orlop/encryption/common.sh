# For the scripts of an encrypted STATE. `volume` is its partition, or the file in which it is made.
#
# Tests set ORLOP_HEALTH_ROOT to a folder that stands for the machine.

root=${ORLOP_HEALTH_ROOT-}
volume=$root/run/orlop/dev/state
NAME=orlop-state
# PCR 7 holds the state of Secure Boot and its keys, which an update of kernel and root leaves as they are.
PCRS=7
# A slow chip takes a minute for its first key.
TPM_SECONDS=150
# This file on STATE says that the recovery key went only to a console, where nobody may have seen it.
UNSAVED=recovery-key-unsaved

fail() {
  echo "${prefix-}$1" >&2
  exit "${2:-1}"
}

# Keys lie in `work`, which is in memory and goes when the script ends.
work=$(mktemp -d "$root/run/orlop-encryption.XXXXXX") || exit 1
trap 'rm -rf "$work"' EXIT
(umask 077 && : > "$work/key")

has_tools() { command -v cryptsetup > /dev/null && command -v systemd-cryptenroll > /dev/null; }
has_tpm() { [ -e "$root/dev/tpmrm0" ]; }

# quietly runs a tool within a bound, and keeps its messages for `reason`.
quietly() {
  timeout $TPM_SECONDS "$@" < /dev/null 2> "$work/errors" && return
  [ $? = 124 ] && echo "$1 did not end within $TPM_SECONDS seconds" >> "$work/errors"
  cat "$work/errors" >> "$root/run/orlop/encryption.log"
  return 1
}

reason() { tail -n 1 "$work/errors"; }
cryptenroll() { quietly systemd-cryptenroll "$@" "$volume"; }

# take_key stores a typed key and tells whether it is right. Case, dashes and blanks of a recovery key do not matter.
take_key() {
  local key=$1 letters=${1//[-[:space:]]/} at
  letters=${letters,,}
  if [[ $letters =~ ^[cbdefghijklnrtuv]{64}$ ]]; then
    key=${letters:0:8}
    for ((at = 8; at < 64; at += 8)); do key+=-${letters:at:8}; done
  fi
  printf %s "$key" > "$work/key"
  quietly cryptsetup open --test-passphrase --disable-external-tokens --key-file "$work/key" "$volume"
}

# enroll_by_key wipes in a call of its own: systemd-cryptenroll takes another TPM with equal PCRs for the enrolled one,
# and does nothing.
enroll_by_key() {
  cryptenroll --wipe-slot=tpm2 && cryptenroll --unlock-key-file="$work/key" --tpm2-device=auto --tpm2-pcrs=$PCRS
}

# bind_to replaces the TPM's key by one for these PCRs. The new one is on the disk before the old one goes.
bind_to() {
  cryptenroll --unlock-tpm2-device=auto --tpm2-device=auto --tpm2-pcrs="$1" --wipe-slot=tpm2
}

# is_suspended tells whether the TPM gives its key whatever the PCRs hold.
is_suspended() {
  local header
  header=$(cryptsetup luksDump --dump-json-metadata "$volume")
  [[ $header =~ \"tpm2-pcrs\":[[:space:]]*\[[[:space:]]*\] ]]
}
