import { readdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t, { type Test } from 'tap'
import { silent } from '#lib/progress.ts'
import { FakeMirror, KEY_DATE, makeKey, publish, signRelease, stanza } from '../../../test/lib/deb/mirror.ts'
import { Cache } from '../../cache/host/cache.ts'
import { checkExtensionLock } from '../extensions.ts'
import { formatLock, parseLock } from '../lock.ts'
import { parseRequest, requestHash } from '../request.ts'
import { readTrustedKeys } from './release.ts'
import { extendLock, makeLock, type RelockContext } from './relock.ts'
import { Transport } from './transport.ts'

const REQUEST = parseRequest(
  JSON.stringify({
    architecture: 'amd64',
    suites: [
      { name: 'trixie', archive: 'main', components: ['main'] },
      { name: 'trixie-security', archive: 'security', components: ['main'] },
    ],
    groups: {
      root: { wanted: ['bash'] },
      kernel: { wanted: ['linux'], closure: false, follow: ['linux-*'] },
    },
  }),
  'packages.json',
)
const MAIN = [
  stanza('bash', '5.2-1', { Depends: 'libc6' }),
  stanza('libc6', '2.41-1'),
  stanza('linux', '1', { Depends: 'linux-6' }),
  stanza('linux-6', '6', { Depends: 'initramfs' }),
].join('\n')
const SECURITY = stanza('libc6', '2.41-1+deb13u1')

const trusted = await makeKey()
const stranger = await makeKey()

/** A mirror with both suites, and what it takes to make a lock from it. */
async function setUp(test: Test, fields = ''): Promise<{ mirror: FakeMirror; context: RelockContext }> {
  const mirror = await FakeMirror.start()
  const transport = new Transport({ environment: {}, retries: { attempts: 2, backoffMs: 1 } })
  test.teardown(() => {
    transport.close()
    mirror.stop()
  })
  const secret = trusted.secret
  await publish(mirror, { suite: 'trixie', packages: MAIN, secret, byHash: true })
  await publish(mirror, { suite: 'trixie-security', packages: SECURITY, secret, fields })
  const context: RelockContext = {
    request: REQUEST,
    requestName: 'packages.json',
    keys: [trusted.key],
    mirrors: { main: mirror.url, security: mirror.url },
    cache: await Cache.open(test.testdir()),
    progress: silent,
    now: KEY_DATE + 1000,
    transport,
  }
  return { mirror, context }
}

const inRelease = '/dists/trixie-security/InRelease'
const validUntil = (seconds: number) => `Valid-Until: ${new Date((KEY_DATE + seconds) * 1000).toUTCString()}`

t.test('a lock of the newest versions', async t => {
  const { context } = await setUp(t, validUntil(2000))
  const lock = await makeLock(context)
  t.strictSame(lock.groups, { root: ['bash', 'libc6'], kernel: ['linux-6'] })
  t.strictSame(
    lock.packages.map(item => [item.name, item.version, item.suite]),
    [
      ['bash', '5.2-1', 'trixie'],
      ['libc6', '2.41-1+deb13u1', 'trixie-security'],
      ['linux-6', '6', 'trixie'],
    ],
  )
  t.equal(lock.date, KEY_DATE + 10)
  t.equal(lock.request, requestHash(REQUEST))
})

t.test('packages that a suite has to itself come from it alone, and nothing else of it does', async t => {
  const { mirror, context } = await setUp(t)
  const packages = [stanza('bash', '5.1-1', { Depends: 'libc6' }), stanza('libc6', '9')].join('\n')
  await publish(mirror, { suite: 'bookworm', packages, secret: trusted.secret })
  const suites = [
    ...REQUEST.suites,
    { name: 'bookworm', archive: 'main' as const, components: ['main'], packages: ['bash'] },
  ]
  const request = { ...REQUEST, suites }
  const lock = await makeLock({ ...context, request })
  t.strictSame(
    lock.packages.map(item => [item.name, item.version, item.suite]),
    [
      ['bash', '5.1-1', 'bookworm'],
      ['libc6', '2.41-1+deb13u1', 'trixie-security'],
      ['linux-6', '6', 'trixie'],
    ],
  )
  t.not(lock.request, requestHash(REQUEST))
})

t.test('a package asked for as NAME/SUITE is locked beside another of its name', async t => {
  const { mirror, context } = await setUp(t)
  await publish(mirror, { suite: 'bookworm', packages: stanza('bash', '5.1-1'), secret: trusted.secret })
  const suites = [
    ...REQUEST.suites,
    { name: 'bookworm', archive: 'main' as const, components: ['main'], packages: ['bash'] },
  ]
  const asking = (name: string) => ({
    ...context,
    request: parseRequest(
      JSON.stringify({
        ...REQUEST,
        suites,
        groups: { root: { wanted: ['bash'] }, other: { wanted: [name] } },
      }),
      'packages.json',
    ),
  })
  const lock = parseLock(formatLock(await makeLock(asking('bash/trixie'))), 'lock')
  t.strictSame(lock.groups, { other: ['bash/trixie', 'libc6'], root: ['bash'] })
  t.strictSame(
    lock.packages.map(item => [item.name, item.version, item.suite]),
    [
      ['bash', '5.1-1', 'bookworm'],
      ['bash/trixie', '5.2-1', 'trixie'],
      ['libc6', '2.41-1+deb13u1', 'trixie-security'],
    ],
  )
  await t.rejects(makeLock(asking('bash/sid')), /no suite has a package bash\/sid/)
})

t.test('an old suite that has left the mirrors holds nothing else up', async t => {
  const { mirror, context } = await setUp(t)
  const packages = [stanza('etcd', '3.4', { Depends: 'libc6, libold' }), stanza('libold', '1')].join('\n')
  await publish(mirror, { suite: 'bookworm', packages, secret: trusted.secret })
  const old = {
    name: 'bookworm',
    archive: 'main' as const,
    components: ['main'],
    packages: ['etcd', 'libold'],
  }
  const wanted = { wanted: ['etcd', 'libold'], closure: true, follow: [], exclude: {} }
  const request = {
    ...REQUEST,
    suites: [...REQUEST.suites, old],
    groups: { ...REQUEST.groups, originals: wanted },
  }
  const previous = await makeLock({ ...context, request })
  mirror.files.delete('/dists/bookworm/InRelease')
  await t.rejects(makeLock({ ...context, request }), /bookworm\/InRelease: not found/)
  await publish(mirror, {
    suite: 'trixie',
    packages: MAIN.replace('5.2-1', '5.2-2'),
    secret: trusted.secret,
    byHash: true,
  })
  const notes: string[] = []
  const progress = { ...silent, note: (line: string) => void notes.push(line) }
  const lock = await makeLock({ ...context, request, previous, progress })
  t.strictSame(notes, [
    `${mirror.url}/dists/bookworm/InRelease: not found; etcd, libold stay as they are locked`,
  ])
  t.strictSame(lock.groups, previous.groups)
  const versions = new Map(lock.packages.map(({ name, version }) => [name, version]))
  t.strictSame([versions.get('etcd'), versions.get('libold'), versions.get('bash')], ['3.4', '1', '5.2-2'])
})

t.test('an extension adds what the image lacks, and moves nothing else', async t => {
  const { mirror, context } = await setUp(t)
  const lock = await makeLock(context)
  const publishMain = async (packages: string[]) =>
    await publish(mirror, {
      suite: 'trixie',
      packages: packages.join('\n'),
      secret: trusted.secret,
      byHash: true,
    })
  const moved = MAIN.replace('5.2-1', '5.2-2')
  await publishMain([moved, stanza('tool', '1', { Depends: 'libtool, bash' }), stanza('libtool', '2')])
  const asking = (...wanted: string[]) => new Map([['tools', { wanted, exclude: {} }]])
  const longer = await extendLock(lock, { ...context, extensions: asking('tool') })
  t.strictSame(longer.groups, { ...lock.groups, 'extension-tools': ['libtool', 'tool'] })
  t.strictSame(
    longer.packages.filter(({ name }) => !/tool/.test(name)),
    lock.packages,
  )
  t.equal(longer.date, lock.date)
  t.strictSame(parseLock(formatLock(longer), 'lock'), longer)
  checkExtensionLock(longer, 'tools', { wanted: ['tool'], exclude: {} })
  t.throws(
    () => checkExtensionLock(longer, 'tools', { wanted: ['libtool'], exclude: {} }),
    /does not match image\/extensions\/tools\.json/,
  )
  t.strictSame(await extendLock(longer, context), lock, 'and without its recipe it is gone')

  const refuse = async (name: string, message: RegExp) =>
    await t.rejects(extendLock(lock, { ...context, extensions: asking(name) }), {
      name: 'UserError',
      message,
    })
  await refuse('toool', /^image\/extensions\/tools\.json: no suite has a package toool/)
  await refuse('libc6', /the image has libc6 already/)
  const mixed = await extendLock(lock, { ...context, extensions: asking('tool', 'libc6') })
  t.strictSame(mixed.groups, longer.groups, 'beside others it is passed over')
  await publishMain([moved, stanza('tool', '1', { Depends: 'bash (>= 5.2-2)' })])
  await refuse('tool', /tool needs bash \(>= 5\.2-2\), but bash is at 5\.2-1/)
})

t.test('indexes come from the cache, unless they are damaged there', async t => {
  const { mirror, context } = await setUp(t)
  const lock = await makeLock(context)
  const fetched = mirror.requests.length
  t.strictSame(await makeLock(context), lock)
  t.equal(mirror.requests.length, fetched + 2, 'only both InRelease again')
  const folder = join(context.cache.root, 'indexes')
  for (const name of readdirSync(folder)) writeFileSync(join(folder, name), 'rubbish')
  t.strictSame(await makeLock(context), lock)
})

t.test('a stranger signed', async t => {
  const { mirror, context } = await setUp(t)
  await publish(mirror, { suite: 'trixie-security', packages: SECURITY, secret: stranger.secret })
  await t.rejects(makeLock(context), {
    name: 'UserError',
    message: /trixie-security\/InRelease: the signature .* not signed by any key in image\/keys/,
  })
})

t.test('one good signature among those of strangers is enough', async t => {
  const { mirror, context } = await setUp(t)
  const secret = [stranger.secret, trusted.secret]
  await publish(mirror, { suite: 'trixie-security', packages: SECURITY, secret })
  t.ok(await makeLock(context))
  await t.rejects(makeLock({ ...context, keys: [] }), /not signed by any key/)
})

t.test('the text was changed', async t => {
  const { mirror, context } = await setUp(t)
  const text = mirror.files.get(inRelease)!.toString()
  mirror.files.set(inRelease, Buffer.from(text.replace('Components: main', 'Components: evil')))
  await t.rejects(makeLock(context), /signature of the index is not valid: Signed digest did not match/)
})

t.test('text outside of the signature is not believed', async t => {
  const { mirror, context } = await setUp(t, validUntil(500))
  const text = mirror.files.get(inRelease)!.toString()
  mirror.files.set(inRelease, Buffer.from(`${validUntil(9000)}\n\n${text}`))
  await t.rejects(makeLock(context), /expired|not valid/)
})

t.test('no signature at all', async t => {
  const { mirror, context } = await setUp(t)
  for (const text of ['Codename: trixie-security\n', '', '<html>Hotel login</html>']) {
    mirror.files.set(inRelease, Buffer.from(text))
    await t.rejects(makeLock(context), { name: 'UserError', message: /signature of the index is not valid/ })
  }
})

t.test('expired', async t => {
  const { context } = await setUp(t, validUntil(500))
  await t.rejects(makeLock(context), { message: /InRelease: the index expired on/, hint: /clock/ })
  t.ok(await makeLock({ ...context, acceptExpired: true }))
  t.ok(await makeLock({ ...context, now: KEY_DATE + 400 }))
})

t.test('signed in the future', async t => {
  const { context } = await setUp(t)
  await t.rejects(
    makeLock({ ...context, now: KEY_DATE + 5 }),
    /signature of the index is not valid: .*future/,
  )
})

t.test('the index of another suite', async t => {
  const { mirror, context } = await setUp(t)
  mirror.files.set(inRelease, mirror.files.get('/dists/trixie/InRelease')!)
  await t.rejects(makeLock(context), /is the index of 'trixie', not of 'trixie-security'/)
})

t.test('an index that is not what was signed', async t => {
  const { mirror, context } = await setUp(t)
  const path = '/dists/trixie-security/main/binary-amd64/Packages.xz'
  const bytes = Buffer.from(mirror.files.get(path)!)
  bytes[bytes.length - 30]! ^= 1
  mirror.files.set(path, bytes)
  await t.rejects(makeLock(context), /Packages.xz: its SHA-256 is [0-9a-f]{64}, the signed index says/)
  t.strictSame(readdirSync(join(context.cache.root, 'partial')), [])
  t.notOk(readdirSync(join(context.cache.root, 'indexes')).length > 1, 'it is not kept')
})

t.test('an index or a suite that is not there', async t => {
  const { mirror, context } = await setUp(t)
  mirror.files.delete('/dists/trixie-security/main/binary-amd64/Packages.xz')
  await t.rejects(makeLock(context), { name: 'UserError', message: /Packages.xz: not found/ })
  mirror.files.delete(inRelease)
  await t.rejects(makeLock(context), { name: 'UserError', message: /InRelease: not found/, hint: /dists/ })
  const other = await signRelease(
    'Codename: trixie-security\nDate: Sat, 21 Nov 2020 00:53:03 UTC\n',
    trusted.secret,
  )
  mirror.files.set(inRelease, Buffer.from(other))
  await t.rejects(makeLock(context), /lists no main\/binary-amd64\/Packages.xz/)
})

t.test('a server that fails for a while, and one that fails for good', async t => {
  const { mirror, context } = await setUp(t)
  let failures = 1
  mirror.trick = (request, response) => {
    if (request.url !== inRelease || failures === 0) return false
    failures -= 1
    response.writeHead(503).end()
    return true
  }
  t.ok(await makeLock(context))
  failures = 9
  await t.rejects(makeLock(context), {
    name: 'UserError',
    message: /503.*\(tried 2 times\)/,
    hint: /ORLOP_DEBIAN_MIRROR/,
  })
})

t.test('nobody listens', async t => {
  const { mirror, context } = await setUp(t)
  mirror.stop()
  await t.rejects(makeLock(context), { name: 'UserError', message: /cannot fetch http.*ECONNREFUSED/ })
})

t.test('a file that is not a key', async t => {
  await t.rejects(
    readTrustedKeys([{ name: 'image/keys/x.asc', text: 'hello' }]),
    /image\/keys\/x.asc: invalid armoured/,
  )
})
