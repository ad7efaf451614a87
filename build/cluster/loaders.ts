// The boot loaders of machines, which updates never replace, compared with Debian's newest.

import type { Lock } from '../deb/lock.ts'
import { compareVersions } from '../deb/version.ts'
import { linesOf } from './script.ts'
import type { Surveyed } from './survey.ts'

/** The builder writes `loadersOf` into this file of its release folder each night. No release is made for a boot loader. */
export const LOADERS_FILE = '.loaders'
/** An update holds the ESP for longer, and `status` then says nothing about this machine's boot loader. */
const LOCK_SECONDS_MAX = 2
const NAMES = { grub2: 'GRUB', shim: 'shim' }
const LINE = /^Debian,(grub2|shim),(\d[\w.+~:-]{0,63})$/

/**
 * `LOADERS_COMMAND` prints such as `Debian,shim,16.1`. Debian's signed programs name their versions in their SBAT section.
 * The GRUB for BIOS is of the same upload. The ESP is mounted where nobody else sees it.
 */
export const LOADERS_COMMAND = `flock --wait ${LOCK_SECONDS_MAX} /run/orlop/esp.lock unshare --mount sh -c 'mount -t vfat -o ro,nodev,nosuid,noexec /run/orlop/dev/esp /mnt && LC_ALL=C grep -ahoE "Debian,(grub2|shim),[^,]+" /mnt/EFI/BOOT/*'`

/** `loadersOf` returns the boot loaders of a lock, in the form that `LOADERS_COMMAND` prints. */
export function loadersOf({ packages }: Lock): string {
  const versionOf = (pattern: RegExp) => packages.find(({ name }) => pattern.test(name))?.version
  const grub = versionOf(/^grub-efi-\w+-bin$/)
  // shim names only its makers' version, which is the 16.1 in 1.51+16.1-2.
  const shim = /\+(\d[\d.]*)-[^-]*$/.exec(versionOf(/^shim-signed$/) ?? '')?.[1]
  return `${grub ? `Debian,grub2,${grub}\n` : ''}${shim ? `Debian,shim,${shim}\n` : ''}`
}

/**
 * `loaderNotes` names the machines whose boot loader Debian has since fixed. These are notes and give no alert, because
 * only a reinstallation ends them.
 */
export function loaderNotes(builder: Surveyed | undefined, cluster: readonly Surveyed[]): string[] {
  const debian = versionsIn(builder?.seen?.sections.newestLoaders)
  const groups = Map.groupBy(cluster, ({ seen }) => {
    const own = versionsIn(seen?.sections.loaders)
    const behind = Object.entries(NAMES).flatMap(([source, name]) => {
      const [from, to] = [own.get(source), debian.get(source)]
      return from && to && compareVersions(from, to) < 0 ? `${name} ${from} → ${to}` : []
    })
    return behind.join(', ')
  })
  groups.delete('')
  return [...groups].map(
    ([changes, group]) =>
      `Debian has fixed the boot loader of ${group.map(({ machine }) => machine.name).join(', ')} (${changes}), ` +
      'which updates never replace; see docs/builder.md, "Boot loaders"',
  )
}

function versionsIn(text: string | undefined): Map<string, string> {
  const matches = linesOf(text).map(line => LINE.exec(line))
  return new Map(matches.flatMap(match => (match ? [[match[1]!, match[2]!]] : [])))
}
