// Installs Debian into a file, at the host's speed and without root.

import { execFile } from 'node:child_process'
import { createHash } from 'node:crypto'
import { copyFile, mkdir, rm, writeFile } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { promisify } from 'node:util'
import { ARCHITECTURES, type Arch, consoleWords, OWN_ARCH } from '#lib/architecture.ts'
import { silent } from '#lib/progress.ts'
import { fetchPackages } from '../../../../build/deb/host/fetch.ts'
import { readLock } from '../../../../build/deb/host/repository.ts'
import { supplyOf } from '../../../../build/deb/host/supply.ts'
import { packagesOf } from '../../../../build/deb/lock.ts'
import { type Laboratory, ROOT } from '../../lib/image.ts'

export const ROOT_MIB = 8000
export const ARRAY_UUID = '5a1d0c3e7b2f4e688c1190d2a4b6c8e0'
/** The file of QEMU's fw_cfg that a server runs at its first boot. */
export const SETUP_FILE = 'opt/test.hoster/setup'

const ROOT_UUID = '0d9f6c52-3b1a-4c7e-9a55-6e2f8b41d7c3'
const ELF_MACHINE_AT = 18
const OUTPUT_BYTES_MAX = 16 * 2 ** 20

/** These files are there before the packages are configured. */
const filesOf = (arch: Arch) => ({
  'etc/fstab': `UUID=${ROOT_UUID} / ext4 errors=remount-ro 0 1\n`,
  'etc/initramfs-tools/conf.d/hoster': 'MODULES=list\nRESUME=none\n',
  'usr/share/initramfs-tools/modules.d/hoster': 'virtio_pci\nvirtio_blk\next4\nraid1\n',
  'etc/systemd/system/hoster-setup.service': `[Unit]
Description=Apply the customer's order
DefaultDependencies=no
After=local-fs.target
Before=sysinit.target networking.service
ConditionPathExists=!/etc/ssh/ssh_host_ed25519_key

[Service]
Type=oneshot
ExecStart=modprobe qemu_fw_cfg
ExecStart=sh -e /sys/firmware/qemu_fw_cfg/by_name/${SETUP_FILE}/raw
StandardOutput=journal+console

[Install]
WantedBy=sysinit.target
`,
  // update-grub needs block devices, so the menu is written here.
  'boot/grub/grub.cfg': `set timeout=0
menuentry 'Debian GNU/Linux' {
  search --no-floppy --fs-uuid --set=root ${ROOT_UUID}
  linux /vmlinuz root=UUID=${ROOT_UUID} ro console=tty0 ${consoleWords(arch)} quiet
  initrd /initrd.img
}
`,
})

/**
 * `ENTER` runs in new namespaces. They have only one user, so fakeroot remembers the owners of files. From Linux 6.7 on
 * they have their own binfmt_misc, by which QEMU runs the programs of another architecture.
 */
const ENTER = `root=$1 out=$2
if [ -n "$4" ]; then
  mount -t binfmt_misc binfmt_misc "$root/mnt"
  printf %s "$4" > "$root/mnt/register"
fi
mount --bind "$root" "$root/mnt"
mount --bind "$out" "$root/media"
mount -t proc proc "$root/proc"
for name in null zero random urandom; do
  touch "$root/dev/$name"
  mount --bind "/dev/$name" "$root/dev/$name"
done
ln -s /proc/self/fd "$root/dev/fd"
exec unshare --root="$root" /usr/bin/env -i PATH=/usr/sbin:/usr/bin DEBIAN_FRONTEND=noninteractive \\
  FAKEROOTDONTTRYCHOWN=1 fakeroot-sysv sh -ec "$3"`

const INSTALL_FOR_BIOS = `cp -r /usr/lib/grub/i386-pc /boot/grub/
cp /usr/lib/grub/i386-pc/boot.img .
grub-mkimage -O i386-pc -o plain.img -p '(,gpt3)/boot/grub' biosdisk part_gpt ext2
grub-mkimage -O i386-pc -o md.img -p '(mduuid/${ARRAY_UUID})/boot/grub' biosdisk part_gpt ext2 mdraid1x`

const installScript = (arch: Arch) => `ln -s mawk /usr/bin/awk
printf '#!/bin/sh\\nexit 101\\n' > /usr/sbin/policy-rc.d
chmod +x /usr/sbin/policy-rc.d
echo debian > /etc/hostname
cd /media/debs
dpkg='dpkg --force-depends --force-unsafe-io --force-confold'
$dpkg --install base-passwd.deb
$dpkg --install base-files.deb
$dpkg --unpack *.deb
rm /usr/bin/awk
$dpkg --configure mawk
$dpkg --configure --pending
rm /usr/sbin/policy-rc.d /etc/ssh/ssh_host_*
rm -f /var/lib/dbus/machine-id
: > /etc/machine-id
systemctl enable hoster-setup.service
systemctl mask apt-daily.timer apt-daily-upgrade.timer dpkg-db-backup.timer e2scrub_all.timer e2scrub_reap.service \\
  fstrim.timer
/usr/lib/systemd/systemd-update-done

cd /media
cp -r /usr/lib/grub/${ARCHITECTURES[arch].grub} /boot/grub/
grub-mkimage -O ${ARCHITECTURES[arch].grub} -o grub.efi -p '(,gpt3)/boot/grub' part_gpt ext2
${ARCHITECTURES[arch].hasBios ? INSTALL_FOR_BIOS : ''}
mke2fs -q -t ext4 -U ${ROOT_UUID} -E lazy_itable_init=0 -d /mnt root.ext4 ${ROOT_MIB}M`

/** `installDebian` returns a folder of the cache with `root.ext4` and the images of GRUB that boot it. */
export async function installDebian(laboratory: Laboratory): Promise<string> {
  const { arch, cache, tools } = laboratory
  const [files, install] = [filesOf(arch), installScript(arch)]
  const lock = await readLock(ROOT, { arch })
  const system = packagesOf(lock, 'debian-server')
  const packages = [...system, ...packagesOf(lock, 'kernel')]
  const inputs = JSON.stringify([packages.map(one => one.sha256), files, ENTER, install])
  return await cache.entry('debian-server', createHash('sha256').update(inputs).digest('hex'), async out => {
    const context = { cache, progress: silent }
    const debs = await fetchPackages(packages, { ...context, mirrors: supplyOf(ROOT, context)(lock) })
    const root = join(out, 'root')
    for (const folder of ['debs', 'root/mnt', 'root/media'])
      await mkdir(join(out, folder), { recursive: true })
    for (const { name, sha256 } of packages)
      await copyFile(debs.get(sha256)!, join(out, 'debs', `${name}.deb`))
    // dpkg and the maintainer scripts need their programs before anything is installed.
    for (const { sha256 } of system) await tools.run('busybox', ['dpkg-deb', '-x', debs.get(sha256)!, root])
    for (const [path, text] of Object.entries(files)) {
      await mkdir(dirname(join(root, path)), { recursive: true })
      await writeFile(join(root, path), text)
    }
    const namespaces = ['--map-root-user', '--mount', '--net', '--ipc', '--uts', '--pid', '--kill-child']
    const words = ['sh', '-ec', ENTER, 'sh', root, out, install, emulationRule(laboratory)]
    await promisify(execFile)('unshare', [...namespaces, ...words], {
      maxBuffer: OUTPUT_BYTES_MAX,
    })
    for (const folder of ['debs', 'root']) await rm(join(out, folder), { recursive: true })
  })
}

/** `emulationRule` returns the line for binfmt_misc that hands ELF programs of the servers to QEMU, if they need that. */
function emulationRule({ arch, tools }: Laboratory): string {
  if (arch === OWN_ARCH) return ''
  const { machine, elfMachine } = ARCHITECTURES[arch]
  const magic = `\\x${elfMachine.toString(16)}\\x00`
  return `:${machine}:M:${ELF_MACHINE_AT}:${magic}::${tools.path(`usr/bin/qemu-${machine}`)}:F`
}
