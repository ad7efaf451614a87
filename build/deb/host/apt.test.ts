import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t, { type Test } from 'tap'
import { FakeMirror, KEY_DATE, makeKey, signRelease } from '../../../test/lib/deb/mirror.ts'
import { root as checkout } from '../../place.ts'
import { DEFAULT_MIRRORS } from '../mirrors.ts'
import { findMirrors } from './apt.ts'
import { probeMirrors } from './probe.ts'

const SIGNED = 'Signed-By: /usr/share/keyrings/debian-archive-keyring.gpg'
const [debian, vendor] = await Promise.all([makeKey(), makeKey()])

/** A host with these files of apt. Its proxy is a mock, which stands in for every server. */
async function setUp(t: Test, apt: Parameters<Test['testdir']>[0]) {
  const proxy = await FakeMirror.start()
  t.teardown(() => proxy.stop())
  const request = readFileSync(join(checkout, 'image/packages.json'), 'utf8')
  const root = t.testdir({
    apt: apt as string,
    image: { 'packages.json': request, keys: { 'a.asc': debian.armored } },
  })
  const folder = join(root, 'apt')
  writeFileSync(join(root, 'apt.conf'), `Dir::Etc "${folder}";\n`)
  const environment = { http_proxy: proxy.url, APT_CONFIG: join(root, 'apt.conf') }
  const notes: string[] = []
  const note = (line: string): number => notes.push(line)
  const serve = async (base: string, suite: string, { secret } = debian): Promise<void> => {
    const text = await signRelease(
      `Codename: ${suite}\nValid-Until: ${new Date(KEY_DATE * 1000).toUTCString()}\n`,
      secret,
    )
    proxy.files.set(`${base}/dists/${suite}/InRelease`, Buffer.from(text))
  }
  const find = async (more: Record<string, string> = {}): Promise<string[]> => {
    const { main, security } = await findMirrors({ ...environment, ...more }, undefined, {
      root,
      note,
      warn: note,
    })
    return [main, security]
  }
  return { proxy, root, folder, environment, notes, serve, find }
}

const stanza = (uri: string, more = '') =>
  `Types: deb\nURIs: ${uri}\nSuites: bookworm\nComponents: main\n${more}${SIGNED}\n`
const DEFAULTS = [DEFAULT_MIRRORS.main, DEFAULT_MIRRORS.security]

t.test('a host of another release, with a list of mirrors and a vendor', async t => {
  const { proxy, folder, notes, serve, find } = await setUp(t, {
    'sources.list.d': { 'a.list': 'deb http://vendor.test/debian stable main\n' },
    'debian.list': 'http://old.test/debian\tpriority:1\nhttp://second.test/debian\n',
  })
  writeFileSync(`${folder}/sources.list.d/debian.sources`, stanza(`mirror+file://${folder}/debian.list`))
  await serve('http://old.test/debian', 'bookworm')
  await serve('http://second.test/debian', 'trixie')
  await serve('http://second.test/debian-security', 'trixie-security')
  t.strictSame(await find(), ['http://second.test/debian', 'http://second.test/debian-security'])
  t.strictSame(
    proxy.requests.filter(url => url.includes('vendor')),
    [],
  )
  t.strictSame(notes, [])
})

t.test('files and stanzas that apt ignores, and its proxy', async t => {
  const { proxy, root, folder, serve } = await setUp(t, {
    'sources.list.d': {
      'a.sources': stanza('http://off.test/debian', 'Enabled: off\n'),
      'b.sources.bak': stanza('http://old.test/debian'),
      'c d.sources': stanza('http://blank.test/debian'),
      'e.sources': stanza('http://right.test/debian', 'Enabled: yes\n'),
      'f.list':
        'deb http://ubuntu.test/ubuntu noble main\ndeb http://ubuntu.test/ubuntu noble-security main\n',
    },
    'apt.conf.d': {
      '01first': 'Acquire::http::Proxy "http://127.0.0.1:1";',
      '03third.bak': 'Acquire::http::Proxy "http://127.0.0.1:3";',
    },
  })
  writeFileSync(`${folder}/apt.conf.d/02second.conf`, `Acquire { http::Proxy "${proxy.url}"; }; // comment`)
  const found = {
    main: 'http://right.test/debian',
    security: 'http://right.test/debian-security',
    proxy: proxy.url,
  }
  await serve(found.main, 'trixie')
  await serve(found.security, 'trixie-security')
  t.strictSame(await findMirrors({}, folder, { root }), found)
  const { PATH } = process.env
  process.env.PATH = folder
  t.teardown(() => (process.env.PATH = PATH))
  t.strictSame(await findMirrors({}, folder, { root }), found, 'also where there is no apt to ask')
  t.equal(proxy.requests.length, 4)
})

t.test('Ubuntu with vendors', async t => {
  const { proxy, folder, notes, serve, find } = await setUp(t, { 'vendor.asc': vendor.armored })
  const lines = [
    'deb http://ubuntu.test/ubuntu jammy main',
    `deb [signed-by=${folder}/vendor.asc] http://yarn.test/debian stable main`,
    'deb [arch=amd64] http://browser.test/deb stable main',
  ]
  writeFileSync(`${folder}/sources.list`, `${lines.join('\n')}\n`)
  await serve('http://browser.test/deb', 'trixie', vendor)
  t.strictSame(await find(), DEFAULTS)
  t.strictSame(
    proxy.requests,
    ['http://browser.test/deb/dists/trixie/InRelease'],
    'a foreign key needs no request',
  )
  t.match(
    notes.join('\n'),
    /^apt's sources name no mirror of Debian trixie: using .* set ORLOP_DEBIAN_MIRROR=\S+$/,
  )

  writeFileSync(`${folder}/own.gpg`, debian.key.write())
  lines.push(`deb [signed-by=${folder}/own.gpg] http://company.test/pub trixie main`)
  writeFileSync(`${folder}/sources.list`, `\ufeff${lines.reverse().join('\r\n')}\r\n`)
  await serve('http://company.test/pub', 'trixie')
  t.strictSame(await find(), ['http://company.test/pub', DEFAULTS[1]], "Debian's key under another name")
})

t.test('a key within the source', async t => {
  const inline = (uri: string, armored: string): string =>
    stanza(uri).replace(SIGNED, `Signed-By:\n${armored.trim().replace(/^$/gm, '.').replace(/^/gm, ' ')}`)
  const { proxy, serve, find } = await setUp(t, {
    'sources.list.d': {
      'a.sources': inline('http://vendor.test/debian', vendor.armored),
      'b.sources': inline('http://company.test/pub', debian.armored),
    },
  })
  await serve('http://company.test/pub', 'trixie')
  t.equal((await find())[0], 'http://company.test/pub')
  t.equal(proxy.requests.length, 1)
})

t.test("the host's own mirror is down", async t => {
  const { proxy, notes, find } = await setUp(t, {
    'sources.list.d': { 'a.sources': stanza('http://down.test/debian') },
  })
  proxy.trick = (_request, response) => Boolean(response.writeHead(403).end())
  t.strictSame(await find(), ['http://down.test/debian', 'http://down.test/debian-security'])
  t.strictSame(notes, [])
})

t.test('a host without apt', async t => {
  const { proxy, notes, serve, find } = await setUp(t, {})
  t.strictSame(await find(), DEFAULTS)
  t.strictSame(proxy.requests, [])
  const both = ['http://a.test/debian', 'http://a.test/debian-security'] as const
  const named = { ORLOP_DEBIAN_MIRROR: both[0] }
  await t.rejects(find(named), { message: /^http:\/\/a.test\/debian is not a mirror of Debian/ })
  await serve(both[0], 'trixie')
  t.strictSame(await find(named), [both[0], DEFAULTS[1]], 'not every mirror has the security archive')
  await serve(both[1], 'trixie-security')
  t.strictSame(await find(named), both)
  t.strictSame(await find({ ORLOP_DEBIAN_SECURITY_MIRROR: both[1] }), both)
  notes.length = 0
  await find({
    ...named,
    ORLOP_DEBIAN_SECURITY_MIRROR: both[1],
    http_proxy: 'socks5://me:secret@127.0.0.1:1',
  })
  t.match(
    notes.join('\n'),
    /^http_proxy is ignored \(socks5:\/\/ is not supported\): downloads go direct[^\n@]*$/,
  )
})

t.test('probing', async t => {
  const { root, environment, serve } = await setUp(t, {})
  await serve(DEFAULT_MIRRORS.main, 'trixie')
  const probe = (ORLOP_DEBIAN_SNAPSHOT: string) =>
    probeMirrors(root, new AbortController().signal, { ...environment, ORLOP_DEBIAN_SNAPSHOT })
  t.strictSame(await probe('http://old.test'), [
    { name: 'Debian mirror', url: DEFAULTS[0], problem: undefined },
    { name: 'Debian security mirror', url: DEFAULTS[1], problem: 'has no dists/trixie-security/InRelease' },
    { name: 'Debian snapshot service', url: 'http://old.test', problem: 'has no archive/debian/' },
  ])
  t.equal((await probe('off')).length, 2)
  t.match((await probe('on'))[0], { name: 'download settings', problem: /ORLOP_DEBIAN_SNAPSHOT is 'on'/ })
})
