import { UserError } from '#lib/errors.ts'
import { etcFolder } from '../../../update-engine/extensions/settings.ts'
import type { TreeEntry } from '../../rootfs/entry.ts'
import { readText } from '../../rootfs/host/read-content.ts'
import type { Maker } from '../../rootfs/put.ts'
import type { Tree } from '../../rootfs/tree.ts'
import { factoryLine } from '../../rootfs/var.ts'
import type { Tolerate } from '../../tolerance.ts'
import { accountsOf } from './accounts.ts'

export { etcFolder }

/**
 * Has tmpfiles.d make what an extension needs outside of /usr: folders in /var and /etc, and in /etc links to its
 * files, so that they change with it. An administrator may replace a link by a file.
 *
 * @throws UserError when a package has a file in /var, or anything elsewhere
 */
export function moveOutside(maker: Maker, name: string, image: Tree, tolerate?: Tolerate): void {
  const { tree } = maker
  const lines: string[] = []
  const declared = declaredFolders(tree)
  for (const entry of tree.list()) {
    const [top = ''] = entry.path.split('/')
    // At the top there are folders, and the links by which old paths lead into /usr.
    if (['', 'usr'].includes(top) || (entry.path === top && entry.type !== 'file')) continue
    const isThere = image.resolve(top === 'var' ? `usr/share/factory/${entry.path}` : entry.path).entry
    if (entry.type === 'directory' && ['etc', 'var'].includes(top)) {
      if (isThere === undefined && !declared.has(`/${entry.path}`)) lines.push(folderLine(entry, image))
    } else if (top === 'etc' && (entry.type === 'file' || entry.type === 'symlink')) {
      if (isThere !== undefined)
        throw new UserError(`extension ${name}: ${entry.origin} would replace /${entry.path} of the image`)
      const place = `${etcFolder(name)}${entry.path.slice('etc'.length)}`
      if (entry.type === 'file') tree.put({ ...entry, path: place })
      lines.push(`L /${entry.path} - - - - ${entry.type === 'file' ? `/${place}` : entry.target}`)
    } else if (tolerate && top === 'var' && entry.type === 'file' && isThere === undefined) {
      tolerate('files', `${entry.path} (from ${entry.origin}) is a file in /var, which updates cannot reach`)
      tree.put({ ...entry, path: `usr/share/factory/${entry.path}` })
      lines.push(factoryLine(entry.path))
    } else
      throw new UserError(
        `extension ${name}: ${entry.origin} brings /${entry.path}, but an extension may have files only in /usr and /etc`,
        'name it in "remove" of the recipe',
      )
  }
  for (const child of tree.children('')) if (child.path !== 'usr') tree.remove(child.path)
  if (lines.length > 0) maker.file(`usr/lib/tmpfiles.d/extension-${name}.conf`, `${lines.join('\n')}\n`)
}

/** Returns the folders that the extension's own tmpfiles.d makes. A second line for one could win, with the wrong owner. */
function declaredFolders(tree: Tree): Set<string> {
  const texts = tree
    .children('usr/lib/tmpfiles.d')
    .map(entry => (entry.type === 'file' ? readText(entry.content) : ''))
  return new Set([...texts.join('\n').matchAll(/^[dD][ \t]+(\S+)/gm)].map(([, path]) => path!))
}

function folderLine(entry: TreeEntry, image: Tree): string {
  const { users, groups } = accountsOf(image)
  const user = [...users.values()].find(({ uid }) => uid === entry.uid)?.name ?? entry.uid
  const group = [...groups.values()].find(({ gid }) => gid === entry.gid)?.name ?? entry.gid
  return `d /${entry.path} ${entry.mode.toString(8).padStart(4, '0')} ${user} ${group} -`
}
