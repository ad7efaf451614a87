import { type Accounts, parseGroup, parsePasswd } from '../../rootfs/accounts.ts'
import { readText } from '../../rootfs/host/read-content.ts'
import type { AccountsFile } from '../../rootfs/host/users.ts'
import type { Maker } from '../../rootfs/put.ts'
import { applySysusers, formatSysusers, parseSysusers } from '../../rootfs/sysusers.ts'
import type { Tree } from '../../rootfs/tree.ts'
import type { Tolerate } from '../../tolerance.ts'

const SYSUSERS = 'usr/lib/sysusers.d'

/** Writes down the users that an extension needs beyond the image's, with their fixed numbers. */
export function putUsers(
  maker: Maker,
  name: string,
  { tree, accounts }: { tree: Tree; accounts: AccountsFile },
  tolerate?: Tolerate,
): void {
  const all = accountsOf(tree)
  const [users, groups] = [new Set(all.users.keys()), new Set(all.groups.keys())]
  const members = new Map([...all.groups].map(([group, { members }]) => [group, new Set(members)]))
  const lines = maker.tree
    .children(SYSUSERS)
    .flatMap(entry => (entry.type === 'file' ? parseSysusers(readText(entry.content), entry.path) : []))
  applySysusers(all, lines, accounts.ids, 'image/accounts.json', tolerate)
  maker.tree.remove(SYSUSERS)
  const added: Accounts = {
    users: new Map([...all.users].filter(([user]) => !users.has(user))),
    groups: new Map(
      [...all.groups].flatMap(([group, entry]) => {
        const fresh = entry.members.filter(member => !members.get(group)?.has(member))
        return groups.has(group) && fresh.length === 0 ? [] : [[group, { ...entry, members: fresh }]]
      }),
    ),
  }
  if (added.users.size + added.groups.size > 0)
    maker.file(`${SYSUSERS}/extension-${name}.conf`, formatSysusers(added))
}

/** The accounts that the image has. */
export function accountsOf(tree: Tree): Accounts {
  const text = (path: string) => {
    const entry = tree.get(path)
    return entry?.type === 'file' ? readText(entry.content) : ''
  }
  return {
    users: new Map(parsePasswd(text('etc/passwd'), 'etc/passwd').map(user => [user.name, user])),
    groups: new Map(parseGroup(text('etc/group'), 'etc/group').map(group => [group.name, group])),
  }
}
