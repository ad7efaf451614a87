# Part of init: opens an encrypted STATE. The programs and modules for that are in the root, which is verified by now.

# `orlop build --encrypt-state` writes REQUEST into the first sector of STATE, which ext4 leaves unused.
REQUEST=orlop-encrypt-tpm2
SECOND_HEADER_SECTOR=256

# The bytes of `device` that are not zero: text_at SECTOR COUNT
text_at() {
  dd if="$device" bs=512 skip="$1" count="$2" 2> /dev/null | tr -d '\000'
}

# open_state points `device` at the file system of STATE. It fails when STATE stays closed, and then e2fsck must not
# touch the partition.
open_state() {
  case $(text_at 0 1) in
    "$REQUEST") encrypt_if_empty ;;
    LUKS*) unlock ;;
    # cryptsetup repairs a damaged header from its copy.
    *) case $(text_at $SECOND_HEADER_SECTOR 1) in SKUL*sha256*) unlock ;; esac ;;
  esac
}

# Formatting zeroes the superblock first, so a STATE without one was found empty before a power cut.
encrypt_if_empty() {
  # A sector that cannot be read is not one of zeros.
  if [ "$(dd if="$device" bs=512 skip=2 count=1 2> /dev/null | tr -cd '\000' | wc -c)" != 512 ]; then
    if ! mount -t ext4 -o ro "$device" /mnt; then
      echo "$device is damaged, and is not encrypted; write the image again" > /run/orlop/state-lost
      return 1
    fi
    found=$(ls -A /mnt)
    umount /mnt
    if [ "$found" != lost+found ]; then
      say "STATE has files already, and stays unencrypted; write the image again to encrypt it"
      dd if=/dev/zero of="$device" bs=512 count=1 conv=notrunc,fsync 2> /dev/null
      return 0
    fi
  fi
  unlock --format
}

unlock() {
  run_in_root /usr/lib/orlop/encryption/open "$@"
  device=/dev/mapper/orlop-state
  # udev expects a link where cryptsetup has made a node.
  [ -e $device ] && ln -sf "../dm-$((0x$(stat -L -c %T $device)))" $device && return
  [ -e /run/orlop/state-lost ] || echo "STATE cannot be opened; see /run/orlop/encryption.log" > /run/orlop/state-lost
  is_on_trial && fail "$(cat /run/orlop/state-lost)"
  return 1
}

# An update or a kernel argument that keeps STATE closed must be undone, so such a boot does not go on in memory.
is_on_trial() {
  [ "$(arg orlop.trial)" = 1 ] && return
  mount -t vfat -o ro /run/orlop/dev/esp /mnt 2> /dev/null || return 1
  other=$(echo "$slot" | tr ab ba)
  found=$(grep -cxE "${slot}_good=0|${other}_good=1|${other}_tries=[1-3]" /mnt/grub/grubenv)
  umount /mnt
  [ "$found" = 3 ] && [ "$(arg orlop.lastresort)" != 1 ]
}
