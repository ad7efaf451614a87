// These tests check the sources against the house rules. Each rule is first tried on an example that breaks it.

import { execFile } from 'node:child_process'
import { readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { promisify } from 'node:util'
import t from 'tap'
import { readApt } from '../../build/deb/host/apt.ts'
import { candidatesOf, DEFAULT_MIRRORS, namedMirror, parseAptProxy } from '../../build/deb/mirrors.ts'
import { checkArchitectures } from './architectures.ts'
import { checkArrows, checkDataFolders, checkPrograms } from './arrows.ts'
import { checkAssertions } from './assertions.ts'
import { checkManifest } from './manifest.ts'
import { checkPurity } from './purity.ts'
import { checkRaces } from './races.ts'
import { checkRedirects } from './redirects.ts'
import { checkReferences } from './references.ts'
import { checkDocs, checkLength, checkMarks } from './shape.ts'
import { listSources, ROOT, type Source } from './sources.ts'
import { checkJson, checkPlaces, checkSecrets } from './texts.ts'

const sources = await listSources()
const file = (path: string, text: string): Source => ({ path, text })

t.test('there is something to check', t => {
  t.ok(sources.some(({ path }) => path === 'build/host/image.ts'))
  t.ok(sources.length > 100)
  t.end()
})

t.test('imports follow the arrows of the architecture', t => {
  const planted: [path: string, text: string, problem: RegExp | undefined][] = [
    ['daemons/lib/x.ts', "import { a } from '../../build/a.ts'", /nothing of ours/],
    ['update-engine/x.ts', "import { a } from '../build/a.ts'", /may import from daemons\/lib/],
    ['update-engine/x.ts', "import { a } from '#lib/a.ts'", undefined],
    ['build/x.ts', "import { a } from '../daemons/etcd/a.ts'", /not from daemons\/etcd/],
    ['build/x.ts', "import a from '../image/a.json'", /data is read as a file/],
    ['build/x.ts', "import { a } from '../test/a.ts'", /not from test/],
    ['build/cli/x.ts', "const a = await import('../../update-engine/slots/a.ts')", undefined],
    ['daemons/fleet/x.ts', "import { a } from '../etcd/store.ts'", /not from daemons\/etcd/],
    ['daemons/fleet/x.ts', "import { a } from '../etcd/client.ts'", undefined],
    ['daemons/fleet/x.ts', "import { a } from 'systemd-journald-ts'", undefined],
    ['daemons/fleet/x.ts', "import { a } from '../journald/read/file.ts'", /not from daemons\/journald/],
    ['daemons/lib/x.ts', "import { a } from 'systemd-journald-ts'", /nothing of ours/],
    ['daemons/journald/x.ts', "import { a } from '#lib/a.ts'", /nothing of ours/],
    ['daemons/etcd/x.ts', "import { build } from 'esbuild'", /needs Node only/],
    ['update-engine/server/x.ts', "import { h } from 'preact'", /needs Node only/],
    ['update-engine/server/page/x.ts', "import { h } from 'preact'", undefined],
    ['build/deb/x.ts', "import pty from 'node-pty'", /stays on the host/],
    ['build/deb/x.ts', "import pty from '../../node_modules/node-pty/a.js'", /stays on the host/],
    ['build/deb/x.ts', "import t from 'tap'", /for tests/],
    ['daemons/etcd/x.ts', "import { request } from 'node:https'", /trusts what the machine trusts/],
    ['daemons/etcd/x.ts', "import type { Agent } from 'node:https'", undefined],
    ['build/deb/x.test.ts', "import t from 'tap'", undefined],
    ['build/deb/x.test.ts', "import { a } from '../../test/lib/a.ts'", undefined],
    ['build/deb/x.test.ts', "import { a } from '../../test/vm/a.ts'", /not from test/],
    ['build/deb/x.ts', "import { a } from '../../test/lib/a.ts'", /not from test/],
  ]
  for (const [path, text, problem] of planted) {
    const found = checkArrows([file(path, text)]).join('\n')
    if (problem === undefined) t.equal(found, '', `${path}: ${text}`)
    else t.match(found, problem, `${path}: ${text}`)
  }
  t.strictSame(checkArrows(sources), [])
  t.end()
})

t.test('programs are found where they are, in a checkout and in the package', t => {
  for (const text of ["new URL('./a.ts', import.meta.url)", "join(import.meta.dirname, '../b/main.ts')"])
    t.match(checkPrograms([file('build/x.ts', text)]), [/name it in build\/place\.ts/], text)
  t.strictSame(checkPrograms(sources), [])
  t.end()
})

t.test('image/ and kernel-config/ hold no code', t => {
  for (const name of ['a.ts', 'deep/a.py', 'a.mjs', 'a.js'])
    t.match(checkDataFolders([file(`image/${name}`, '')]), [/is code/], name)
  t.strictSame(checkDataFolders([file('image/initrd/init', '#!/bin/sh')]), [])
  t.strictSame(checkDataFolders(sources), [])
  t.end()
})

t.test('pure files are pure', t => {
  const planted: [text: string, problem: RegExp][] = [
    ["import { readFile } from 'node:fs/promises'", /node:fs\/promises is not/],
    ["import { a } from './host/b.ts'", /host\/b\.ts is not/],
    ['const a = Date.now()', /a\.ts:1 .* Date\.now/],
    ['const a = 1\nconst b = new Date()', /a\.ts:2/],
    ['const a = Math.random()', /Math\.random/],
    ['setTimeout(() => 1, 2)', /setTimeout/],
    ["const a = process.env['HOME']", /process/],
  ]
  for (const [text, problem] of planted) {
    for (const path of ['build/a.ts', 'build/page/a.ts', 'daemons/new/a.ts', 'update-engine/a.ts'])
      t.match(checkPurity([file(path, text)]).join('\n'), problem, `${path}: ${text}`)
    for (const path of ['build/host/a.ts', 'build/cli/main.ts', 'build/a.test.ts'])
      t.strictSame(checkPurity([file(path, text)]), [], `${path}: ${text}`)
  }
  const innocent =
    "// process.env\nimport type { A } from './host/b.ts'\nconst a = record.process.pid + 'Date.now'"
  t.strictSame(checkPurity([file('build/a.ts', innocent)]), [])
  t.strictSame(checkPurity(sources), [])
  t.end()
})

t.test('nothing is read, waited over and written back', t => {
  const planted: [text: string, isWrong: boolean][] = [
    ['index = Math.max(index, await write())', true],
    ['this.#sum = this.#sum + (await count())', true],
    ['sum += await count()', true],
    ['const own = await count()\nsum += own', false],
    ['const index = Math.max(first.index, await index())', false],
    ['index = await next(index)', false],
    ['for (let n = 0; n < max; n++) await write()', false],
  ]
  for (const [text, isWrong] of planted)
    t.equal(checkRaces([file('build/a.ts', text)]).length, isWrong ? 1 : 0, text)
  t.strictSame(checkRaces(sources), [])
  t.end()
})

t.test('one rule decides on redirects', t => {
  const planted: [text: string, isWrong: boolean][] = [
    ['const moved = [301, 302, 303, 307, 308]', true],
    ['if (status === 302 || status === 307) follow()', true],
    ['switch (status) {\n  case 301:\n  case 302:\n}', true],
    ['url = answer.headers.location', true],
    ["runTool('curl', ['--fail', '--location', url])", true],
    ['const reply = { status: 301, body }', false],
    ['// 301, 302 and headers.location', false],
  ]
  for (const [text, isWrong] of planted)
    t.equal(checkRedirects([file('build/a.ts', text)]).length, isWrong ? 1 : 0, text)
  t.strictSame(checkRedirects(sources), [])
  t.end()
})

t.test('one table names the architectures', t => {
  const planted: [text: string, isWrong: boolean][] = [
    ["const folder = 'usr/lib/x86_64-linux-gnu'", true],
    ["const words = 'console=ttyS0'", true],
    ['if (process.arch === other) run()', true],
    ["const program = 'EFI/BOOT/BOOTAA64.EFI'", true],
    ['// As on arm64.\nconst mask = 0x64', false],
  ]
  for (const [text, isWrong] of planted)
    t.equal(checkArchitectures([file('build/a.ts', text)]).length, isWrong ? 1 : 0, text)
  t.strictSame(checkArchitectures(sources), [])
  t.end()
})

t.test('files and functions fit', t => {
  const long = `export function f(a: number): void {\n${'  a\n'.repeat(69)}}\n`
  t.match(checkLength([file('build/a.ts', long)]), [/a\.ts:1 is a function of 71 lines/])
  t.strictSame(checkLength([file('build/a.ts', long.replace('  a\n', ''))]), [])
  t.match(checkLength([file('build/a.ts', '// long\n'.repeat(3000))]), [/has 24000 bytes/])
  t.strictSame(checkLength([file('build/a.test.ts', '// long\n'.repeat(3000))]), [])
  t.strictSame(checkLength(sources), [])
  t.end()
})

t.test('work is finished and things say what they are', t => {
  t.match(checkMarks([file('docs/a.md', `one\n${'TO'}${'DO'}: two`)]), [/a\.md:2/])
  t.strictSame(checkMarks(sources), [])
  t.match(checkDocs([file('build/a.ts', 'export function f() {}')]), [/exports f without/])
  t.match(checkDocs([file('build/a.ts', '// note\nexport class A {}')]), [/exports A without/])
  t.strictSame(
    checkDocs([file('build/a.ts', 'export const A = 1\nexport type B = 2\nexport interface C {}')]),
    [],
  )
  t.strictSame(checkDocs(sources), [])
  t.end()
})

t.test('every check can fail', t => {
  const planted = [
    ['t.match(a, { broken: [], state: 1 })', /a\.test\.ts:2: in t\.match, \[\] matches/],
    ['t.match(f(a, b), [\n[],\n1])', /\[\] matches/],
    ['t.has(a, {})', /in t\.has, \{\} matches/],
    ['t.match(a, [])', /\[\] matches/],
    ['t.same(a, 1)', /use strictSame/],
    ["t.intercept(process, 'env', {})", /call useEnvironment/],
    ['t.match(f([], {}), { a: g(1, []), b: /\\[\\]/, c: "[]" })', /^$/],
    ['t.match({ a: [] }, b)', /^$/],
    ['t.strictSame(a, { broken: [] })', /^$/],
  ]
  for (const [text, problem] of planted)
    t.match(checkAssertions([file('a.test.ts', `import t from 'tap'\n${text}`)]).join(), problem, text)
  t.strictSame(checkAssertions(sources), [])
  t.end()
})

t.test('references lead somewhere', t => {
  const pages = [
    file('docs/a.md', '# A page\n\n## Orders & `limits`\n\n## Twice\n\n## Twice\n\n```\n## in code\n```\n'),
    file('image/x', ''),
  ]
  const planted: [path: string, text: string, problem: RegExp | undefined][] = [
    ['build/x.ts', '/** As docs/a.md says. */', undefined],
    ['build/x.ts', 'a()\n// As docs/gone.md says.', /x\.ts:2 names docs\/gone\.md/],
    ['build/x.ts', `a() ${'//'} docs/gone.md`, /x\.ts:1/],
    ['build/x.ts', "a('docs/gone.md')", undefined],
    ['build/x.ts', '// (docs/a.md, "Orders & limits")', undefined],
    ['build/x.ts', '/**\n * (docs/a.md, "Orders &\n * limits").\n */', undefined],
    ['build/x.ts', '/**\n * (docs/a.md,\n * "Order").\n */', /"Order", which is not a heading/],
    ['build/x.ts', '// docs/a.md, "Twice" and "in code"', /"in code", which is not a heading/],
    ['build/x.ts', `// (specification ${'§'}2)`, /name a page below docs/],
    ['build/x.ts', `// (specification ${'f'}.7)`, /name a page below docs/],
    ['build/x.ts', '// RFC 9110 §5, and what the specification allows.', undefined],
    ['build/x.ts', '// `y/x.ts` reads it.', /x\.ts:1 names y\/x\.ts/],
    ['build/x.ts', '// `build/x.ts` reads it.', undefined],
    ['image/x.service', '# docs/gone.md', /x\.service:1/],
    ['docs/x.md', '[a](a.md) [b](../image/x) [c](../image) [d](https://example.org/x#y)', undefined],
    ['docs/x.md', '[a](a.md#orders--limits) [b](a.md#twice-1)', undefined],
    ['docs/x.md', 'one\n[a](b.md)', /x\.md:2 links to docs\/b\.md/],
    ['docs/x.md', '[a](a.md#order)', /#order, which is not a heading of docs\/a\.md/],
    ['docs/x.md', '`docs/a.md` `x.ts` `daemons/NAME/main.ts` `y/x.ts`', /x\.md:1 names y\/x\.ts/],
    ['docs/x.md', '# Own\n[a](#own) [b](#other)', /#other, which is not a heading of docs\/x\.md/],
  ]
  for (const [path, text, problem] of planted) {
    const found = checkReferences([...pages, file(path, text)]).join('\n')
    if (problem === undefined) t.equal(found, '', `${path}: ${text}`)
    else t.match(found, problem, `${path}: ${text}`)
  }
  t.strictSame(checkReferences(sources), [])
  t.end()
})

t.test('no key, no name of one machine, no broken JSON', async t => {
  t.match(checkSecrets([file('image/a', `-----BEGIN OPENSSH ${'PRIVATE'} KEY-----`)]), [/image\/a/])
  t.strictSame(checkSecrets([file('image/a', '-----BEGIN PGP PUBLIC KEY BLOCK-----')]), [])
  t.strictSame(checkSecrets(sources), [])
  t.match(checkPlaces([file('a', 'x\nget http://mirror.example/debian')], ['mirror.example']), [/a:2/])
  for (const place of [`/${'work'}/main/x`, `/${'home'}/somebody/x`])
    t.match(checkPlaces([file('a', place)], []), [/folder of one machine/], place)
  t.strictSame(checkPlaces([file('a', '/home/core/x, /root/x, ~/work')], []), [])
  const hosts = await packageHosts()
  t.ok(hosts.length > 0, 'this machine has package sources')
  t.strictSame(checkPlaces(sources, hosts), [])
  t.match(checkJson([file('image/a.json', '{')]), [/image\/a\.json/])
  t.strictSame(checkJson(sources), [])
})

t.test('dependencies are exact, used and declared', async t => {
  const code = [file('build/a.ts', "import a from '@x/a/b'\nimport c from 'c'")]
  t.match(checkManifest({ dependencies: { '@x/a': '^1.0.0', c: '1.0.0', d: '1.0.0' } }, code), [
    /@x\/a \^1\.0\.0 is not an exact version/,
    /nothing uses d/,
  ])
  t.match(checkManifest({ dependencies: { '@x/a': '1.0.0' } }, code), [/lacks c/])
  t.strictSame(checkManifest({ dependencies: { '@x/a': '1.0.0', c: 'npm:@y/c@1.0.0' } }, code), [])
  const own = [
    file('a/package.json', '{"name": "ours", "dependencies": {"c": "1.0.0", "e": "2.0.0"}}'),
    file('build/a.ts', "import c from 'c'\nimport ours from 'ours'"),
  ]
  const root = { workspaces: ['a'], dependencies: { c: '1.0.0' } }
  t.strictSame(checkManifest(root, own), ['package.json: nothing uses e'])
  t.match(checkManifest({ name: 'top', workspaces: ['a'], dependencies: { c: '2.0.0' } }, own), [
    /nothing uses e/,
    /top: c 2\.0\.0 is 1\.0\.0 for another/,
  ])
  t.match(checkManifest({ dependencies: { c: '1.0.0' } }, own), [/lacks ours/])
  t.strictSame(checkManifest(JSON.parse(await readFile(join(ROOT, 'package.json'), 'utf8')), sources), [])
})

/** `packageHosts` lists the hosts that this machine gets Debian and npm packages from, except its own names. */
async function packageHosts(): Promise<string[]> {
  const { sources, configuration } = await readApt()
  const mirrors = (['main', 'security'] as const).flatMap(archive =>
    [namedMirror(process.env, archive), candidatesOf(sources, archive)[0]?.uri]
      // Many hosts use Debian's own servers.
      .filter(
        url => url === undefined || new URL(url).hostname !== new URL(DEFAULT_MIRRORS[archive]).hostname,
      ),
  )
  const npm = await promisify(execFile)('npm', ['config', 'get', 'registry'], { cwd: ROOT })
  const urls = [...mirrors, process.env.http_proxy || parseAptProxy(configuration), npm.stdout.trim()]
  const hosts = urls.filter(url => typeof url === 'string').map(url => new URL(url).hostname)
  return [...new Set(hosts)].filter(host => host !== 'localhost' && !/^127\.|^\[?::1/.test(host))
}
