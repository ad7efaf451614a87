import { readFile } from 'node:fs/promises'
import t from 'tap'
import { formatAccounts, parseGroup, parsePasswd } from '../accounts.ts'
import { file, treeOf } from '../fixtures.ts'
import { derivedId, parseSysusers } from '../sysusers.ts'
import { readText } from './read-content.ts'
import { composeAccounts, parseAccountsFile, putAccounts } from './users.ts'

const OWN = {
  ids: { users: { bus: 100, core: 500 }, groups: { journal: 110, docker: 111 } },
  groups: ['docker'],
  users: [
    {
      name: 'core',
      gecos: 'C',
      home: '/home/core',
      shell: '/bin/bash',
      groups: ['sudo', 'docker', 'journal'],
    },
  ],
}
const own = (change: object = {}) => parseAccountsFile(JSON.stringify({ ...OWN, ...change }), 'accounts.json')
const tree = (...sysusers: string[]) =>
  treeOf(
    file(
      'usr/share/base-passwd/passwd.master',
      'root:*:0:0:root:/root:/bin/bash\nnobody:*:65534:65534::/x:/y\n',
    ),
    file('usr/share/base-passwd/group.master', 'root:*:0:\nsudo:*:27:\nshadow:*:42:\nnogroup:*:65534:\n'),
    ...sysusers.map((text, index) => file(`usr/lib/sysusers.d/${index}.conf`, text)),
  )

t.test('accounts come from all three sources, with fixed numbers and no password', async t => {
  const image = tree(
    'g journal - -\nu! bus - "Message Bus"\n',
    'u sshd 33:nogroup "s" /run/sshd\nm bus journal\n',
  )
  putAccounts(image, composeAccounts(image, own(), 'accounts.json'), 7)
  const text = (path: string) => {
    const entry = image.get(path)
    return entry?.type === 'file' ? readText(entry.content) : ''
  }
  t.equal(
    text('etc/passwd'),
    [
      'root:x:0:0:root:/root:/bin/bash',
      'sshd:x:33:65534:s:/run/sshd:/usr/sbin/nologin',
      'bus:x:100:100:Message Bus:/:/usr/sbin/nologin',
      'core:x:500:500:C:/home/core:/bin/bash',
      'nobody:x:65534:65534::/x:/y',
      '',
    ].join('\n'),
  )
  t.match(text('etc/group'), /^sudo:x:27:core$/m)
  t.match(text('etc/group'), /^journal:x:110:bus,core$/m)
  t.match(text('etc/group'), /^docker:x:111:core$/m)
  t.match(text('etc/shadow'), /^root:!\*:::::::\nsshd:\*:::::::\n/)
  t.match(image.get('etc/shadow'), { mode: 0o640, gid: 42 })
  t.match(image.get('etc/gshadow'), { mode: 0o640, gid: 42 })
  t.match(text('usr/lib/sysusers.d/orlop.conf'), /^u bus 100:100 "Message Bus" \/ \/usr\/sbin\/nologin$/m)
  t.equal(image.children('usr/lib/sysusers.d').length, 1)
})

t.test('a sysusers file of ours reads back to the same accounts', async t => {
  const image = tree('g journal - -\n')
  const accounts = composeAccounts(image, own(), 'accounts.json')
  putAccounts(image, accounts, 7)
  t.strictSame(
    formatAccounts(composeAccounts(image, own({ ids: { ...OWN.ids, users: { core: 500 } } }), 'x')),
    formatAccounts(accounts),
  )
})

t.test('a new account without a number is refused, and the number to take is told', async t => {
  t.throws(() => composeAccounts(tree('g journal -\nu new -\n'), own(), 'accounts.json'), {
    name: 'UserError',
    message: 'usr/lib/sysusers.d/0.conf:2 asks for the user new, which has no number in accounts.json',
    hint: 'add "new": 698 to its "users"; builders may have released that number, and it must never change',
  })
})

/** Returns the lines of /etc/passwd and /etc/group that have a derived number. */
function derived(sysusers: string, table = own()): string[] {
  const { passwd, group } = formatAccounts(
    composeAccounts(tree('g journal -', sysusers), table, 'x', () => {}),
  )
  return `${passwd}${group}`.split('\n').filter(line => /:[6-8]\d\d:/.test(line))
}

t.test('a tolerated account has the same number in every release, whatever else comes or goes', async t => {
  const NEW = ['new:x:698:698::/:/usr/sbin/nologin', 'new:x:698:']
  t.strictSame(derived('u new -'), NEW)
  t.strictSame(
    derived('u other -\ng new -\nu _curl -\nu new -').filter(line => line.startsWith('new:')),
    NEW,
  )
  t.strictSame(derived('m new crew'), [...NEW, 'crew:x:814:new'], 'a membership implies both, as for systemd')
})

t.test('a number is never given out twice, and the user can settle that', async t => {
  const listing = (users: object) => own({ ids: { ...OWN.ids, users: { ...OWN.ids.users, ...users } } })
  t.throws(() => derived('u new -', listing({ mine: 698 })), /the user new, whose number 698 belongs to mine/)
  t.throws(() => derived('u new -\nu u1371 -'), /the user u1371, whose number 698 belongs to new/)
  t.equal(derived('u new -\nu u1371 -', listing({ u1371: 501 })).length, 2)
  const table = own()
  derived('u new -', table)
  t.throws(() => derived('u u1371 -', table), /belongs to new/, 'nor by two extensions of a release')
})

t.test(
  "image/accounts.json keeps the numbers that builders may have given to packages' accounts",
  async t => {
    const text = await readFile(new URL('../../../image/accounts.json', import.meta.url), 'utf8')
    const { ids, users, groups } = parseAccountsFile(text, 'image/accounts.json')
    const ours = [...groups, ...users.map(({ name }) => name)]
    const chosen = [...ids.users, ...ids.groups].filter(
      ([name, id]) => !ours.includes(name) && !name.startsWith('orlop-') && id !== derivedId(name),
    )
    // These were released before numbers were derived. The list must not grow.
    t.strictSame(
      chosen.map(([, id]) => id),
      [101, 102, 103, 104, 105, 106, 107, 235, 236, 110, 111, 112, 113, 114, 115, 117],
    )
  },
)

t.test('what contradicts itself is refused', async t => {
  t.throws(() => own({ ids: { users: { a: 1, b: 1 }, groups: {} } }), /a and b share the number 1/)
  t.throws(() => composeAccounts(tree('g journal 27\n'), own(), 'x'), /sudo and journal share the number 27/)
  t.throws(() => composeAccounts(tree('g journal -\nu a 1:none\n'), own(), 'x'), /there is no group none/)
  t.throws(() => composeAccounts(tree(), own(), 'x'), /no group journal/)
  t.throws(() => composeAccounts(tree('z a\n'), own(), 'x'), /0.conf:1: unknown line type "z"/)
  t.throws(() => composeAccounts(treeOf(), own(), 'x'), /bring no usr\/share\/base-passwd/)
})

t.test('bad files are refused with their line', async t => {
  t.throws(() => parsePasswd('root:x:0\n', 'p'), /p:1: 7 fields/)
  t.throws(() => parsePasswd('# c\nroot:x:-1:0:::\n', 'p'), /p:2: "-1" is not an id/)
  t.throws(() => parsePasswd('ro ot:x:1:0:::\n', 'p'), /"ro ot" is not a user or group name/)
  t.throws(() => parseGroup('a:x:65535:\n', 'g'), /g:1: "65535" is not an id/)
  t.throws(() => parseSysusers('u', 's'), /s:1/)
  t.strictSame(parseSysusers('# only\n\n  # comments\nr - 1-9\n', 's'), [])
})
