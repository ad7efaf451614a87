import { UserError } from '#lib/errors.ts'
import { hashOf } from '../../rootfs/content.ts'
import type { TreeEntry } from '../../rootfs/entry.ts'
import {
  brokenLinks,
  missingInterpreters,
  missingLibraries,
  missingPrograms,
} from '../../rootfs/host/checks.ts'
import { readElfFiles } from '../../rootfs/host/libraries.ts'
import { Tree } from '../../rootfs/tree.ts'

const FINDINGS_SHOWN_MAX = 12

/**
 * Removes from an extension the files that the image also has. Folders get the image's attributes, because the
 * extension's would override them.
 *
 * @throws UserError naming each file that it would replace
 */
export function leaveImage(tree: Tree, image: Tree, file: string): void {
  const replaced: TreeEntry[] = []
  for (const entry of tree.list()) {
    if (entry.path === '') continue
    const there = image.get(image.landing(entry.path))
    if (there === undefined) {
      if (image.landing(entry.path) !== entry.path) replaced.push(entry)
    } else if (entry.type === 'directory' && there.type === 'directory') tree.put(there)
    else if (isSame(entry, there)) tree.remove(entry.path)
    else replaced.push(entry)
  }
  if (replaced.length === 0) return
  const names = replaced.map(({ path, origin }) => `/${path} (from ${origin})`)
  throw new UserError(
    `${file}: it would replace ${listed(names)} of the image`,
    'name them in "remove", if the rest works without',
  )
}

function isSame(one: TreeEntry, other: TreeEntry): boolean {
  if (one.type === 'symlink' && other.type === 'symlink') return one.target === other.target
  if (one.type !== 'file' || other.type !== 'file') return false
  return hashOf(one.content) === hashOf(other.content) && one.mode === other.mode
}

/**
 * `linked` holds the extension's entries of /etc, which tmpfiles.d makes on the machine.
 *
 * @param advise returns advice about the package that a finding is in, if it has any
 * @throws UserError when something in an extension lacks a library, an interpreter or a program
 */
export function checkBeside(
  extension: Tree,
  { tree, outside, linked = [] }: { tree: Tree; outside: string[]; linked?: readonly TreeEntry[] },
  file: string,
  advise?: (origin: string) => string | undefined,
): void {
  const both = new Tree()
  for (const entry of [...linked, ...tree.list(), ...extension.list()]) if (entry.path !== '') both.put(entry)
  const elfs = readElfFiles(extension)
  const pathOf = (finding: string) => finding.split(' ', 1)[0]!
  const isOwn = (finding: string) => extension.has(pathOf(finding))
  const findings = [
    ...brokenLinks(both, outside),
    ...missingLibraries(both, elfs),
    ...missingInterpreters(both, elfs),
    ...missingPrograms(both),
  ].filter(isOwn)
  if (findings.length === 0) return
  const advice = new Set(findings.flatMap(finding => advise?.(extension.get(pathOf(finding))!.origin) ?? []))
  throw new UserError(
    `${file}: the extension is incomplete: ${listed([...new Set(findings)])}`,
    [...advice, 'add packages that have it, or list the unneeded files in "remove"'].join('; or '),
  )
}

function listed(items: readonly string[]): string {
  const more = items.length - FINDINGS_SHOWN_MAX
  return `${items.slice(0, FINDINGS_SHOWN_MAX).join(', ')}${more > 0 ? ` and ${more} more` : ''}`
}
