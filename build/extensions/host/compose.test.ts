import t from 'tap'
import type { PackageContents } from '../../deb/host/unpack.ts'
import type { TreeEntry } from '../../rootfs/entry.ts'
import { makeElf } from '../../rootfs/fixture-elf.ts'
import { directory, file, link, treeOf } from '../../rootfs/fixtures.ts'
import { readText } from '../../rootfs/host/read-content.ts'
import { parseAccountsFile } from '../../rootfs/host/users.ts'
import { parseExtensionRecipe } from '../recipe.ts'
import { deedsOf } from '../scripts.ts'
import { composeExtension, type ExtensionInput } from './compose.ts'

function contents(name: string, ...entries: TreeEntry[]): PackageContents {
  const locked = { name, version: '1', architecture: 'amd64', size: 1, sha256: name, suite: 's', path: 'p' }
  return {
    package: locked,
    control: {},
    conffiles: [],
    entries: entries.map(entry => ({ ...entry, origin: name })),
  }
}
const program = (path: string, content: string | Uint8Array = '#!/bin/sh\n') =>
  file(path, content, { mode: 0o755 })

const IMAGE = treeOf(
  ...['bin', 'lib'].map(name => link(name, `usr/${name}`)),
  program('usr/bin/sh', makeElf({})),
  file('usr/lib/x86_64-linux-gnu/libc.so.6', makeElf({ soname: 'libc.so.6' })),
  directory('usr/share', { mode: 0o711 }),
  file('etc/passwd', 'root:x:0:0:root:/root:/bin/sh\n'),
  file('etc/group', 'root:x:0:\n'),
  directory('usr/share/factory/var/lib'),
)
const UNIT = '[Service]\nExecStart=/usr/sbin/d\n[Install]\nWantedBy=multi-user.target\nAlias=dd.service\n'
const DAEMON = contents(
  'daemon',
  program('usr/sbin/d', makeElf({ needed: ['libc.so.6'] })),
  file('lib/systemd/system/d.service', UNIT),
  file('usr/lib/sysusers.d/d.conf', 'u d - "a daemon" /var/lib/d\n'),
  file('etc/d.conf', 'x'),
  directory('var/lib/d', { mode: 0o700 }),
  file('usr/share/doc/daemon/copyright', 'free'),
)

function input(packages: PackageContents[], recipe: object = {}): ExtensionInput {
  const text = JSON.stringify({ summary: 's', packages: ['daemon'], ...recipe })
  const accounts = '{"ids":{"users":{"d":106},"groups":{}}}'
  return {
    name: 'e',
    file: 'e.json',
    recipe: parseExtensionRecipe(text, 'e.json'),
    version: '1.2.3',
    id: 'orlop',
    packages,
    own: [],
    time: 5,
    image: {
      tree: IMAGE,
      packages: [contents('libd', file('etc/pruned', 'back'))],
      outside: [],
      accounts: parseAccountsFile(accounts, 'accounts.json'),
    },
    rules: [{ remove: ['usr/share/doc'], keep: [], reason: 'words', optional: true }],
  }
}

t.test('an extension has a usr alone, which makes what it needs elsewhere', async t => {
  const tree = composeExtension(input([DAEMON], { enable: ['d.service'], restore: ['etc/pruned'] }))
  const text = (path: string) => {
    const entry = tree.get(path)
    return entry?.type === 'file' ? readText(entry.content) : undefined
  }
  t.strictSame(
    tree.children('').map(entry => entry.path),
    ['usr'],
  )
  t.match(text('usr/lib/extension-release.d/extension-release.e'), /^ID=orlop\nVERSION_ID=1\.2\.3$/m)
  t.match(text('usr/lib/sysusers.d/extension-e.conf'), /^g d 106\nu d 106:106 "a daemon" \/var\/lib\/d /m)
  t.equal(
    text('usr/lib/tmpfiles.d/extension-e.conf'),
    [
      'L /etc/d.conf - - - - /usr/share/extensions/e/etc/d.conf',
      'L /etc/pruned - - - - /usr/share/extensions/e/etc/pruned',
      'd /var/lib/d 0700 root root -',
      '',
    ].join('\n'),
  )
  t.equal(text('usr/share/extensions/e/etc/pruned'), 'back')
  const units = 'usr/lib/systemd/system'
  t.match(tree.get(`${units}/multi-user.target.wants/d.service`), { target: '../d.service' })
  t.match(tree.get(`${units}/dd.service`), { target: 'd.service' })
  t.equal(tree.get('usr/share')?.mode, 0o711, 'a folder of the image keeps its mode')
  t.notOk(tree.has('usr/share/doc'))
  t.ok(tree.has('usr/share/licenses/daemon/copyright'))
  t.notOk(tree.has(`${units}-preset`))
})

t.test('what cannot be an extension is refused by one line that names it', async t => {
  const refuse = (entry: TreeEntry, message: RegExp) =>
    t.throws(() => composeExtension(input([contents('daemon', entry)])), { name: 'UserError', message })
  refuse(
    program('usr/bin/sh', '#!/usr/bin/sh\n'),
    /^e\.json: it would replace \/usr\/bin\/sh \(from daemon\)/,
  )
  refuse(file('bin'), /brings \/bin,/)
  refuse(file('etc/passwd'), /daemon would replace \/etc\/passwd/)
  refuse(file('var/lib/state'), /brings \/var\/lib\/state/)
  refuse(
    program('usr/bin/p', '#!/usr/bin/python3\n'),
    /usr\/bin\/p .* needs the interpreter \/usr\/bin\/python3/,
  )
  refuse(program('usr/bin/p', makeElf({ needed: ['libx.so'] })), /needs the library libx\.so/)
  refuse(
    file('usr/lib/sysusers.d/x.conf', 'u x - "x"\n'),
    /the user x, which has no number in image\/accounts/,
  )
  t.throws(() => composeExtension(input([DAEMON], { remove: ['usr/nothing'] })), { message: /usr\/nothing/ })
  t.throws(() => composeExtension(input([DAEMON], { restore: ['etc/gone'] })), { message: /etc\/gone/ })
  t.throws(() => parseExtensionRecipe('{"summary":"s","packages":[]}', 'r'), {
    message: /"packages" is empty/,
  })
  t.throws(() => parseExtensionRecipe('{"summary":"s","packages":["A b"]}', 'r'), { message: /"A b"/ })
})

t.test('what the image has as well is left out', async t => {
  const same = contents(
    'daemon',
    program('usr/bin/new'),
    link('lib', 'usr/lib'),
    program('usr/bin/sh', makeElf({})),
  )
  const tree = composeExtension(input([same]))
  t.notOk(tree.has('usr/bin/sh'))
  t.ok(tree.has('usr/bin/new'))
})

t.test('scripts are read for what they would do to the machine', async t => {
  const script = [
    'set -e',
    'if ! getent passwd x; then',
    '  adduser --system \\',
    '    x',
    'fi',
    '# chown in a comment',
    '[ -e /a ] || touch /a',
    '# Automatically added by dh_installsystemd/13',
    'chmod 1 /b',
    '# End automatically added section',
    'echo done',
  ].join('\n')
  t.strictSame(deedsOf(script), ['adduser --system x', 'touch /a'])
})

t.test('a recipe names what it cannot use', async t => {
  t.throws(() => composeExtension(input([DAEMON], { enable: ['d'] })), {
    message: /"enable": the extension has no unit d$/,
    hint: 'did you mean d.service?',
  })
  t.throws(() => input([], { exclude: { daemon: 'x' } }), /daemon is in both "packages" and "exclude"/)
  t.throws(() => input([], { exclude: { '': 'x' } }), /"exclude" has an empty key/)
  t.throws(() => input([], { packages: undefined, pakages: ['daemon'] }), { hint: 'is "pakages" misspelt?' })
})

t.test('libraries that the image has pruned come back, with those that they need', async t => {
  const lib = 'usr/lib/x86_64-linux-gnu'
  const given = input([
    contents('daemon', program('usr/bin/p', makeElf({ needed: ['libp.so.6', 'libc.so.6'] }))),
  ])
  given.image.packages = [
    contents(
      'libs',
      link(`${lib}/libp.so.6`, 'libp.so.6.5'),
      file(`${lib}/libp.so.6.5`, makeElf({ needed: ['libq.so'] })),
      ...['libq.so', 'libunused.so', 'libc.so.6'].map(name => file(`${lib}/${name}`, makeElf({}))),
    ),
  ]
  t.strictSame(
    composeExtension(given)
      .children(lib)
      .map(({ path }) => path.slice(lib.length + 1)),
    ['libp.so.6', 'libp.so.6.5', 'libq.so'],
  )
})

t.test('a link may lead to a file that the extension has in /etc', async t => {
  const site = link('usr/lib/site.py', '/etc/site.py')
  t.ok(composeExtension(input([contents('daemon', site, file('etc/site.py'))])).has('usr/lib/site.py'))
  t.throws(() => composeExtension(input([contents('daemon', site)])), /links to \/etc\/site\.py/)
})

t.test('a fault in a dependency names the package that brought it', async t => {
  const packages = [
    { ...contents('daemon'), control: { Depends: 'libc6, python3:any (>= 3)' } },
    { ...contents('python3'), control: { 'Pre-Depends': 'stdlib' } },
    { ...contents('libpython', program('usr/bin/p', '#!/usr/bin/perl\n')), control: { Provides: 'stdlib' } },
  ]
  t.throws(() => composeExtension(input(packages)), {
    hint: /^daemon brought python3: name python3 in "exclude"/,
  })
})

t.test('a need names a program or a module', async t => {
  t.throws(() => input([], { needs: ['docker'] }), /"needs": invalid entry "docker"/)
})

t.test('a folder that the extension declares keeps its owner', async t => {
  const own = file('usr/lib/tmpfiles.d/z.conf', 'd /var/lib/d 0700 d - -\n')
  const made = composeExtension({ ...input([DAEMON]), own: [own] }).get('usr/lib/tmpfiles.d/extension-e.conf')
  t.equal(
    made?.type === 'file' && readText(made.content),
    'L /etc/d.conf - - - - /usr/share/extensions/e/etc/d.conf\n',
  )
})
