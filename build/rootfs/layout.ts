import type { Arch } from '#lib/architecture.ts'
import { UserError } from '#lib/errors.ts'
import type { Accounts } from './accounts.ts'
import type { Content } from './entry.ts'
import type { Maker } from './put.ts'
import { parseStrict, type StrictObject } from './strict.ts'

/** image/layout.json: folders, links, modes and edits that no package brings, and where links may lead out of the image. */
export interface Layout {
  directories: { path: string; mode: number; owner: string }[]
  links: { path: string; target: string }[]
  modes: { path: string; mode: number }[]
  /** Texts to replace in files of packages. */
  edits?: { path: string; find: string; replace: string }[]
  /** Patterns of paths that exist only in the running system. */
  outside: string[]
}

/** Parses image/layout.json. Modes are octal texts such as "0755"; every item may have a `reason`. */
export function parseLayout(text: string, file: string, arch?: Arch): Layout {
  const top = parseStrict(text, file, arch)
  const each = <T>(key: string, read: (item: StrictObject) => T): T[] =>
    top.objects(key).map(item => {
      const result = read(item)
      if (item.has('reason')) item.text('reason', /\S/, 'a reason')
      item.end()
      return result
    })
  const mode = (item: StrictObject) =>
    Number.parseInt(item.text('mode', /^[0-7]{4}$/, 'four octal digits such as "0755"'), 8)
  const path = (item: StrictObject) => item.text('path', /^[^/]/, 'a path without a leading slash')
  const layout: Layout = {
    directories: each('directories', item => ({
      path: path(item),
      mode: mode(item),
      owner: item.has('owner')
        ? item.text('owner', /^[a-z_][a-z0-9_-]*:[a-z_][a-z0-9_-]*$/, 'USER:GROUP')
        : 'root:root',
    })),
    links: each('links', item => ({ path: path(item), target: item.text('target', /./, 'a path') })),
    modes: each('modes', item => ({ path: path(item), mode: mode(item) })),
    edits: each('edits', item => ({
      path: path(item),
      find: item.text('find', /./, 'a text'),
      replace: item.text('replace', /./, 'a text'),
    })),
    outside: each('outside', item => item.patterns('paths')).flat(),
  }
  top.end()
  return layout
}

/** Applies the layout: folders and links are put (a link replaces what is there, even a folder), modes are set. */
export function applyLayout(maker: Maker, layout: Layout, accounts: Accounts, file: string): void {
  const { tree } = maker
  for (const { path, mode, owner } of layout.directories) {
    const [user = '', group = ''] = owner.split(':')
    const uid = accounts.users.get(user)?.uid
    const gid = accounts.groups.get(group)?.gid
    if (uid === undefined || gid === undefined)
      throw new UserError(`${file}: "${path}" is to belong to ${owner}, which is not in the image`)
    if (tree.get(path)?.type === 'symlink') tree.remove(path)
    maker.directory(path, mode, { uid, gid })
  }
  for (const { path, target } of layout.links) {
    const above = tree.landing(path)
    if (tree.get(above)?.type === 'directory') tree.remove(above)
    maker.link(path, target)
  }
  for (const { path, mode } of layout.modes) {
    const entry = tree.get(path)
    if (entry === undefined) throw new UserError(`${file}: "modes" names ${path}, which is not in the image`)
    tree.put({ ...entry, mode })
  }
}

/**
 * `applyEdits` replaces texts in files of packages. It skips a file that a variant lacks.
 *
 * @throws UserError unless the file has the text exactly once
 */
export function applyEdits(
  maker: Maker,
  layout: Layout,
  read: (content: Content) => string,
  file: string,
): void {
  for (const { path, find, replace } of layout.edits ?? []) {
    const entry = maker.tree.get(path)
    if (entry?.type !== 'file') continue
    const parts = read(entry.content).split(find)
    if (parts.length !== 2)
      throw new UserError(
        `${file}: "edits": ${path} has ${JSON.stringify(find)} ${parts.length - 1} times`,
        'choose a text that it has once',
      )
    maker.tree.put({ ...entry, content: { kind: 'bytes', bytes: Buffer.from(parts.join(replace)) } })
  }
}
