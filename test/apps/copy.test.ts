// `fleetctl cp`: Docker's rules through the real ssh and sshd, and archives that try to leave their target.

import { execFile } from 'node:child_process'
import { chmod, mkdir, readdir, readFile, readlink, rm, stat, symlink, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { buffer } from 'node:stream/consumers'
import t, { type Test } from 'tap'
import { type Header, pack } from 'tar-stream'
import { membersOf } from '#lib/apps/archive/read.ts'
import { copyIn, ownerIn } from '../../daemons/fleetctl/apps/copy.ts'
import { receive } from '../../daemons/fleetctl/apps/host/copy-receive.ts'
import { patience } from '../lib/pace.ts'
import { Logins } from './lib/sshd.ts'

t.setTimeout(patience(120_000))

const MAIN = join(import.meta.dirname, '../../daemons/fleetctl/main.ts')
type Entry = Partial<Header> & { name: string; content?: string }

/** All that is below a folder: a file as its text, a link as `-> TARGET`, and a folder as `/`. */
async function listing(folder: string, prefix = ''): Promise<Record<string, string>> {
  const all: Record<string, string> = {}
  for (const entry of await readdir(folder, { withFileTypes: true })) {
    const [path, name] = [join(folder, entry.name), prefix + entry.name]
    if (entry.isDirectory()) Object.assign(all, { [name]: '/' }, await listing(path, `${name}/`))
    else all[name] = entry.isSymbolicLink() ? `-> ${await readlink(path)}` : await readFile(path, 'utf8')
  }
  return all
}

async function tarOf(entries: Entry[]): Promise<Buffer> {
  const tar = pack()
  for (const { content, ...header } of entries) tar.entry(header, content ?? '')
  tar.finalize()
  return await buffer(tar as AsyncIterable<Uint8Array>)
}

const folder = (name: string): Entry => ({ name, type: 'directory' })
const link = (name: string, linkname: string): Entry => ({ name, type: 'symlink', linkname })

/** Copies `/app` to `target`, beside which lies a file that must stay. */
async function unpack(t: Test, entries: Entry[] | Buffer, there: object = {}, source = '/app') {
  const top = t.testdir({ secret: 'mine', target: there } as never)
  const notes: string[] = []
  const bytes = Array.isArray(entries) ? await tarOf(entries) : entries
  const chunks = (async function* () {
    yield bytes
  })()
  const error = await receive(chunks, { source, target: join(top, 'target') }, line => notes.push(line)).then(
    () => '',
    error => error.message,
  )
  const { secret, target: _, ...files } = await listing(top)
  t.equal(secret, 'mine')
  return { top, error, notes, files }
}

t.test('an entry outside the copy refuses all of it', async t => {
  const cases: Record<string, Entry[]> = {
    up: [{ name: 'app/../../secret' }],
    beside: [{ name: 'secret' }],
    absolute: [{ name: `${t.testdirName}/escaped` }],
    'through a link that is left out': [link('app/l', '../..'), { name: 'app/l/secret' }],
    'through a link that stays': [link('app/l', '.'), { name: 'app/l/x' }],
    'onto a link': [link('app/l', 'x'), { name: 'app/l' }],
    'a folder onto a link': [link('app/l', '.'), folder('app/l')],
  }
  for (const [name, entries] of Object.entries(cases)) {
    const seen = await unpack(t, [folder('app'), { name: 'app/a', content: 'new' }, ...entries], {
      app: { a: 'old' },
    })
    t.match(seen.error, /so nothing was copied/, name)
    t.strictSame(seen.files, { 'target/app': '/', 'target/app/a': 'old' })
  }
  for (const name of ['./../secret', '../secret', '/secret'])
    t.match((await unpack(t, [folder('./'), { name }], {}, '/app/.')).error, /outside the copy/, name)
  t.match((await unpack(t, [link('app', '../secret')])).error, /is a link to \.\.\/secret; add -L/)
  t.strictSame(
    (await unpack(t, [{ name: '../secret', content: 'x' }])).files,
    { 'target/app': 'x' },
    'the name is ours',
  )
})

t.test('links that leave, devices and setuid stay behind', async t => {
  const { top, error, notes, files } = await unpack(t, [
    folder('app'),
    { ...folder('app/d'), mode: 0o3500 },
    { name: 'app/d/sh', mode: 0o6755, content: 'x', mtime: new Date(1e12) },
    { name: 'app/same', type: 'link', linkname: 'app/d/sh' },
    link('app/d/top', '..'),
    link('app/chain', 'd/top/../../secret'),
    link('app/up', '../../secret'),
    link('app/absolute\x1b', '/etc/passwd'),
    { name: 'app/hard', type: 'link', linkname: 'app/../../secret' },
    { name: 'app/null', type: 'character-device', devmajor: 1, devminor: 3 },
  ])
  t.strictSame(
    [error, files],
    [
      '',
      {
        'target/app': '/',
        'target/app/d': '/',
        'target/app/d/sh': 'x',
        'target/app/d/top': '-> ..',
        'target/app/same': 'x',
      },
    ],
  )
  t.strictSame(
    notes.map(line => line.split(' ')[0]),
    ['chain', 'up', 'absolute', 'hard', 'null'].map(name => `app/${name}`),
  )
  const { mode, mtimeMs } = await stat(join(top, 'target/app/d/sh'))
  t.strictSame(
    [mode & 0o7777, mtimeMs, (await stat(join(top, 'target/app/d'))).mode & 0o7777],
    [0o755, 1e12, 0o700],
  )
})

t.test('a link that is in the target already is not followed, and a cut archive changes nothing', async t => {
  const there = () => ({
    app: { a: 'old', f: t.fixture('symlink', '../../secret'), d: t.fixture('symlink', '../..') },
  })
  const before = {
    'target/app': '/',
    'target/app/a': 'old',
    'target/app/d': '-> ../..',
    'target/app/f': '-> ../../secret',
  }
  const first = [folder('app'), { name: 'app/a', content: 'new'.repeat(1000) }]
  const replaced = await unpack(t, [folder('app'), { name: 'app/f', content: 'x' }], there())
  t.strictSame(replaced.files, { ...before, 'target/app/f': 'x' })
  const refused = await unpack(t, [...first, folder('app/d'), { name: 'app/d/secret' }], there())
  t.match(refused.error, /app\/d is no folder here/)
  t.strictSame(refused.files, before)
  const cut = await unpack(t, (await tarOf(first)).subarray(0, 2000), there())
  t.match(cut.error, /cut off/)
  t.strictSame(cut.files, before)
})

t.test('operands', async t => {
  t.strictSame(copyIn('./a:b', 'web:app/.'), {
    direction: 'in',
    service: 'web',
    remote: '/app/.',
    local: './a:b',
  })
  t.throws(() => copyIn('a', 'b'), /must be SERVICE:PATH/)
  t.throws(() => copyIn('web:/a', 'db:/b'), /must be SERVICE:PATH/)
  t.throws(() => copyIn('web:', '.'), /empty/)
  t.throws(() => ownerIn('www-data'), /takes numbers/)
})

/** Docker's client, with the folder `container` for one. It keeps the last archive that it got. */
const DOCKER = `#!/bin/sh
root=$HOME/container
case "$1 $2" in
  'system dial-stdio')
    read -r _ url _; path=$root$(echo "\${url#*path=}" | sed 's,%2F,/,g')
    [ -e "$path" ] || exit 0
    [ -d "$path" ] && mode=2147484141 || mode=420
    printf 'X-Docker-Container-Path-Stat: %s\\r\\n' $(printf '{"mode":%s}' $mode | base64) ;;
  'cp -') tee "$HOME/got.tar" | tar -xoC "$root\${3#shop.web.r2.1:}" ;;
  *) path=$root\${2#shop.web.r2.1:}; tar -cC "\${path%/*}" "\${path##*/}" && [ ! -e "$HOME/fails" ] ;;
esac`

t.test('through ssh', async t => {
  const logins = await Logins.open(t)
  const [here, container] = [t.testdir({ a: 'new', d: { b: 'b' } }), join(logins.folder, 'container')]
  const there = (name: string, text: string) =>
    writeFile(`${logins.folder}/there/${name}`, text, { mode: 0o700 })
  await there('docker', DOCKER)
  await mkdir(`${container}/my app`, { recursive: true })
  await mkdir(`${container}/srv`)
  await writeFile(`${container}/my app/$(it's)`, 'odd')
  const cp = (...words: string[]): Promise<string> =>
    new Promise(resolve => {
      const line = [MAIN, 'cp', `--ssh-port=${logins.port}`, 'shop', ...words]
      execFile(process.execPath, line, { cwd: here, env: logins.env }, (error, _, said) =>
        resolve(`${error?.code ?? 0} ${said.replace(/^To copy: .*\n/, '')}`),
      )
    })

  await chmod(`${here}/d/b`, 0o4755)
  await symlink('/etc', `${here}/d/l`)
  t.equal(await cp('--chown=33:44', 'd/.', 'web:/srv'), '0 ')
  const got: unknown[] = []
  for await (const member of membersOf(
    (async function* () {
      yield await readFile(`${logins.folder}/got.tar`)
    })(),
  )) {
    const { name, uid, gid, mode } = member.header
    got.push([name, uid, gid, mode & 0o7777, `${await buffer(member)}`])
  }
  t.strictSame(
    got,
    [
      ['./b', 33, 44, 0o755, 'b'],
      ['./l', 33, 44, 0o777, ''],
    ],
    'the folder keeps its own owner',
  )
  t.equal(await cp('a', 'web:/srv/renamed'), '0 ')
  t.equal(await cp('d', 'web:/srv/b'), '1 /srv/b is a file, and a folder cannot replace it\n')
  const before = { b: 'b', l: '-> /etc', renamed: 'new' }
  t.strictSame(await listing(`${container}/srv`), before)

  await there('df', '#!/bin/sh\necho 100')
  t.equal(await cp('a', 'web:/srv/b'), '1 the copy has failed on core-01: its disk is too full\n')
  await rm(`${logins.folder}/there/df`)
  await there('cat', '#!/bin/sh\nhead -c 514')
  t.equal(await cp('a', 'web:/srv/b'), '1 the copy has failed on core-01: the copy was cut off\n')
  t.strictSame([await listing(`${container}/srv`), await readdir(logins.env.TMPDIR!)], [before, []])

  t.equal(await cp("web:/my app/$(it's)", 'd'), '0 ')
  t.equal(await readFile(`${here}/d/$(it's)`, 'utf8'), 'odd')
  t.match(
    await cp('web:/srv', 'copy'),
    /^0 note: srv\/l is a link that leaves the copy, to \/etc, and is left out\n$/,
  )
  t.strictSame(await listing(`${here}/copy`), { b: 'b', renamed: 'new' })
  await writeFile(`${logins.folder}/fails`, '')
  t.equal(
    await cp('web:/srv/b', 'a'),
    '1 the copy has failed on core-01: status 1\n',
    'although the tar is whole',
  )
  t.strictSame(
    [await readFile(`${here}/a`, 'utf8'), (await readdir(here)).sort()],
    ['new', ['a', 'copy', 'd']],
  )
})
