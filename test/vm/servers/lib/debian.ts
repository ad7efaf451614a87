// Installs Debian into a file, at the host's speed and without root.

import { execFile } from 'node:child_process'
import { createHash } from 'node:crypto'
import { copyFile, cp, mkdir, rm, symlink, writeFile } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { promisify } from 'node:util'
import { ARCHITECTURES, type Arch, consoleWords, OWN_ARCH } from '#lib/architecture.ts'
import { silent } from '#lib/progress.ts'
import { fetchPackages } from '../../../../build/deb/host/fetch.ts'
import { readLock, readRequest } from '../../../../build/deb/host/repository.ts'
import { supplyOf } from '../../../../build/deb/host/supply.ts'
import { packagesOf } from '../../../../build/deb/lock.ts'
import { type Laboratory, ROOT } from '../../lib/image.ts'
import { type Deb, fetchFromSuite } from '../../lib/suite.ts'
import { VOLUME, VOLUME_GROUP } from './lvm.ts'

/** Debian 13, and Debian 12. */
export type Suite = 'trixie' | 'bookworm'

export const ROOT_MIB = 8000
export const BOOT_MIB = 256
export const BOOT_UUID = '7c3e91a4-5d08-4f2b-b6c1-2a9d4e7f0b35'
export const ARRAY_UUID = '5a1d0c3e7b2f4e688c1190d2a4b6c8e0'
/** The file of QEMU's fw_cfg that a server runs at its first boot. */
export const SETUP_FILE = 'opt/test.hoster/setup'

/** They differ, since one system may be attached to the other. */
const ROOT_UUIDS = {
  trixie: '0d9f6c52-3b1a-4c7e-9a55-6e2f8b41d7c3',
  bookworm: 'b41e7a90-62cd-4e13-8f07-93c5d1a8e624',
}
/** Debian 12 has the packages of the lock's group, but for these. */
const IN_BOOKWORM = { without: ['dhcpcd-base'], with: ['isc-dhcp-client', 'lvm2', 'usr-is-merged'] }
/** In Debian 12 the installer makes these links into /usr, and no package does. */
const MERGED = ['bin', 'sbin', 'lib', 'lib64']
const ELF_MACHINE_AT = 18
const ERROR_LINES = 20
const OUTPUT_BYTES_MAX = 16 * 2 ** 20

/** `kernelWords` returns the command line of a suite's kernel. */
export const kernelWords = (arch: Arch, suite: Suite) =>
  `root=UUID=${ROOT_UUIDS[suite]} ro console=tty0 ${consoleWords(arch)} quiet`

/** update-grub needs block devices, so the menu is written here, and only after the kernel's hook would call it. */
const menuOf = (words: string, holder: string) => `set timeout=0
menuentry 'Debian GNU/Linux' {
  search --no-floppy --fs-uuid --set=root ${holder}
  linux /vmlinuz ${words}
  initrd /initrd.img
}
`

/** These files are there before the packages are configured. */
const filesOf = (suite: Suite) => ({
  'etc/fstab': `UUID=${ROOT_UUIDS[suite]} / ext4 errors=remount-ro 0 1\n`,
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
grub-mkimage -O i386-pc -o md.img -p '(mduuid/${ARRAY_UUID})/boot/grub' biosdisk part_gpt ext2 mdraid1x
grub-mkimage -O i386-pc -o lvm.img -p '(lvm/${VOLUME_GROUP}-${VOLUME})/boot/grub' biosdisk part_gpt ext2 lvm
grub-mkimage -O i386-pc -o split.img -p '(,gpt3)/grub' biosdisk part_gpt ext2`

const installScript = (arch: Arch, suite: Suite) => `ln -s mawk /usr/bin/awk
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
${suite === 'bookworm' ? '' : '/usr/lib/systemd/systemd-update-done'}

cd /media
mkdir -p /boot/grub
echo "${menuOf(kernelWords(arch, suite), ROOT_UUIDS[suite])}" > /boot/grub/grub.cfg
cp -r /usr/lib/grub/${ARCHITECTURES[arch].grub} /boot/grub/
grub-mkimage -O ${ARCHITECTURES[arch].grub} -o grub.efi -p '(,gpt3)/boot/grub' part_gpt ext2
${ARCHITECTURES[arch].hasBios ? INSTALL_FOR_BIOS : ''}
mke2fs -q -t ext4 -U ${ROOT_UUIDS[suite]} -E lazy_itable_init=0 -d /mnt root.ext4 ${ROOT_MIB}M

cp -L /vmlinuz /initrd.img .
cd /boot
ln -s vmlinuz-* vmlinuz
ln -s initrd.img-* initrd.img
echo "${menuOf(kernelWords(arch, suite), BOOT_UUID)}" > grub/grub.cfg
mke2fs -q -t ext4 -U ${BOOT_UUID} -d /boot /media/boot.ext4 ${BOOT_MIB}M`

/** `installDebian` returns a folder of the cache with `root.ext4`, `boot.ext4`, and the kernel and images of GRUB that boot them. */
export async function installDebian(laboratory: Laboratory, suite: Suite = 'trixie'): Promise<string> {
  const { arch, cache, tools } = laboratory
  const [files, install] = [filesOf(suite), installScript(arch, suite)]
  const packages = await (suite === 'trixie' ? lockedPackages : bookwormPackages)(laboratory)
  const inputs = JSON.stringify([packages.map(one => one.sha256), files, ENTER, install])
  return await cache.entry('debian-server', createHash('sha256').update(inputs).digest('hex'), async out => {
    const root = join(out, 'root')
    for (const folder of ['debs', 'root/mnt', 'root/media'])
      await mkdir(join(out, folder), { recursive: true })
    for (const { name, file } of packages) await copyFile(file, join(out, 'debs', `${name}.deb`))
    // dpkg and the maintainer scripts need their programs before anything is installed.
    for (const { name, file } of packages)
      if (!/^linux-(image|binary|modules)-/.test(name))
        await tools.run('busybox', ['dpkg-deb', '-x', file, root])
    for (const name of suite === 'bookworm' ? MERGED : []) {
      await cp(join(root, name), join(root, 'usr', name), { recursive: true, verbatimSymlinks: true })
      await rm(join(root, name), { recursive: true })
      await symlink(`usr/${name}`, join(root, name))
    }
    for (const [path, text] of Object.entries(files)) {
      await mkdir(dirname(join(root, path)), { recursive: true })
      await writeFile(join(root, path), text)
    }
    const namespaces = ['--map-root-user', '--mount', '--net', '--ipc', '--uts', '--pid', '--kill-child']
    const words = ['sh', '-ec', ENTER, 'sh', root, out, install, emulationRule(laboratory)]
    await promisify(execFile)('unshare', [...namespaces, ...words], {
      maxBuffer: OUTPUT_BYTES_MAX,
    }).catch(({ stderr }) => {
      throw new Error(
        `Debian ${suite} was not installed:\n${stderr.split('\n').slice(-ERROR_LINES).join('\n')}`,
      )
    })
    for (const folder of ['debs', 'root']) await rm(join(out, folder), { recursive: true })
  })
}

async function lockedPackages({ arch, cache }: Laboratory): Promise<Deb[]> {
  const lock = await readLock(ROOT, { arch })
  const packages = [...packagesOf(lock, 'debian-server'), ...packagesOf(lock, 'kernel')]
  const context = { cache, progress: silent }
  const files = await fetchPackages(packages, { ...context, mirrors: supplyOf(ROOT, context)(lock) })
  return packages.map(item => ({ ...item, file: files.get(item.sha256)! }))
}

async function bookwormPackages({ arch, cache }: Laboratory): Promise<Deb[]> {
  const { wanted } = (await readRequest(ROOT, arch)).groups['debian-server']!
  const kept = wanted.filter(name => !IN_BOOKWORM.without.includes(name))
  return await fetchFromSuite(cache, {
    suite: 'bookworm',
    components: ['main'],
    wanted: [...kept, ...IN_BOOKWORM.with, `linux-image-${arch}`],
  })
}

/** `emulationRule` returns the line for binfmt_misc that hands ELF programs of the servers to QEMU, if they need that. */
function emulationRule({ arch, tools }: Laboratory): string {
  if (arch === OWN_ARCH) return ''
  const { machine, elfMachine } = ARCHITECTURES[arch]
  const magic = `\\x${elfMachine.toString(16)}\\x00`
  return `:${machine}:M:${ELF_MACHINE_AT}:${magic}::${tools.path(`usr/bin/qemu-${machine}`)}:F`
}
