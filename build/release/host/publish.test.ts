import { createHash } from 'node:crypto'
import { mkdtemp, readdir, readFile, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import t from 'tap'
import { silent } from '#lib/progress.ts'
import { madeUpSlot } from '../../../test/lib/release.ts'
import { decodeHead, decodePage } from '../../../update-engine/release/pages.ts'
import { DAY_MS } from '../time.ts'
import { readChannel, readReleases } from './folder.ts'
import { beginKeys, changeKeys, openKeys } from './keeper.ts'
import { Keyring } from './keyring.ts'
import { Passphrases } from './passphrase.ts'
import { type Publisher, publishChannel } from './publish.ts'
import { makeRelease, planRelease, type ReleaseWish } from './release.ts'
import { unusedTrials } from './trials.ts'

const folder = await mkdtemp(join(tmpdir(), 'orlop release '))
t.teardown(() => rm(folder, { recursive: true, force: true }))
const passphrases = new Passphrases({ text: 'correct horse battery', source: 'test' }, undefined)
const keyring = await beginKeys(join(folder, 'keys'), { rootKeys: 1, threshold: 1, days: 700 }, passphrases)
const out = join(folder, 'out')
const publisher: Publisher = { out, keyring, passphrases }
const blocks = Array.from({ length: 100 }, (_, index) => index)
const days = 7

async function release(wish: ReleaseWish, changed = blocks, by = publisher) {
  const planned = await planRelease(by, wish)
  const parts = await madeUpSlot(join(folder, 'built'), { version: wish.version, blocks: changed })
  return await makeRelease(planned, parts, { progress: silent })
}

t.test('a release as static files', async t => {
  const made = await release({ version: '1.0.0', notes: 'the first one' })
  t.strictSame((await readdir(join(out, 'release/amd64/1.0.0'))).sort(), [
    'initrd',
    'initrd.sums',
    'release.json',
    'root.idx',
    'root.img',
    'vmlinuz',
    'vmlinuz.sums',
  ])
  t.strictSame(await readdir(join(out, 'release/amd64')), ['1.0.0'], 'nothing half-made is left')
  const image = await readFile(join(out, 'release/amd64/1.0.0/root.img'))
  t.equal(image.length, 100 * 4096, 'without the hash tree')
  const index = await readFile(join(out, 'release/amd64/1.0.0/root.idx'))
  const head = index.subarray(0, made.root.index.headBytes)
  t.equal(createHash('sha256').update(head).digest('hex'), made.root.index.headSha256)
  let offset = 0
  for (const page of decodeHead(head, index.length, 'root.idx').pages) {
    const bytes = index.subarray(page.offset, page.offset + page.size)
    for (const chunk of decodePage(bytes, page, 'root.idx')) {
      const data = image.subarray(offset, offset + chunk.blocks * 4096)
      if (!createHash('sha256').update(data).digest().equals(chunk.sha256)) t.fail(`chunk at ${offset}`)
      offset += data.length
    }
  }
  t.equal(offset, image.length, 'the index covers the image')
  t.match(await readReleases(out, keyring), [{ release: { version: '1.0.0', notes: 'the first one' } }])
})

t.test('an --out that is a file is refused before anything is built', async t => {
  const file = join(folder, 'file')
  await writeFile(file, '')
  await t.rejects(planRelease({ ...publisher, out: file }, { version: '1.0.0' }), /file is not a folder/)
})

t.test('a channel offers it', async t => {
  const channel = await publishChannel(publisher, 'beta', { days, add: ['1.0.0'] })
  t.match(channel, { channel: 'beta', releases: [{ version: '1.0.0', rollbackIndex: 0 }] })
  t.strictSame([channel.releases.length, channel.revoked], [1, []])
  t.strictSame(await readdir(join(out, 'root')), ['1.json'])
  t.strictSame(await readChannel(out, 'beta', keyring), channel)
  const again = await publishChannel(publisher, 'beta', { days })
  t.ok(again.version > channel.version, 'each document has a higher number')
  t.strictSame(again.releases, channel.releases)
})

t.test('the same release again is the same', async t => {
  const file = join(out, 'release/amd64/1.0.0/release.json')
  const before = await readFile(file)
  await release({ version: '1.0.0' })
  t.strictSame(await readFile(file), before)
})

t.test('mistakes, each with its line', async t => {
  await release({ version: '1.2.0', rollbackIndex: 1 }, [...blocks, 100])
  const cases: [what: string, act: () => Promise<unknown>, message: RegExp][] = [
    [
      'other bytes',
      () => release({ version: '1.0.0' }, [1, 2, 3]),
      /^release 1\.0\.0 is in .* with different contents/,
    ],
    ['lower', () => release({ version: '1.1.0' }), /^1\.1\.0 is lower than 1\.2\.0, which is released/],
    [
      'a lower index',
      () => release({ version: '1.3.0', rollbackIndex: 0 }),
      /^a release below 1\.3\.0 has the rollback index 1/,
    ],
    [
      'a release that is not there',
      () => publishChannel(publisher, 'beta', { days, add: ['9.9.9'] }),
      /^channel beta would offer 9\.9\.9, which is not in the folder/,
    ],
    [
      'a revocation of nothing',
      () => publishChannel(publisher, 'beta', { days, revoke: ['1.0.1'] }),
      /^channel beta has no release 1\.0\.1/,
    ],
    [
      'an index that no release has',
      () => publishChannel(publisher, 'beta', { days, minRollbackIndex: 5 }),
      /^no release of channel beta has the rollback index 5/,
    ],
    [
      'a floor above',
      () => publishChannel(publisher, 'beta', { days, from: '1.0.0' }),
      /^--from 1\.0\.0 must be lower than the release, 1\.0\.0/,
    ],
    ['a path', () => publishChannel(publisher, '../x', { days }), /invalid channel name/],
  ]
  const before = await readFile(join(out, 'channel/amd64/beta.json'))
  for (const [what, act, message] of cases) await t.rejects(act(), { name: 'UserError', message }, what)
  t.strictSame(await readFile(join(out, 'channel/amd64/beta.json')), before)
  t.strictSame((await readdir(join(out, 'release/amd64'))).sort(), ['1.0.0', '1.2.0'])
  await release({ version: '1.1.0', allowsOlder: true })
})

t.test('revoked, floored, in waves', async t => {
  const waves = [{ after: '2026-12-18T17:00:00Z', permyriad: 100 }]
  await publishChannel(publisher, 'beta', { days, add: ['1.1.0', '1.2.0'], waves, from: '1.0.0' })
  const channel = await publishChannel(publisher, 'beta', { days, revoke: ['1.1.0'], minRollbackIndex: 1 })
  t.match(channel, {
    revoked: ['1.1.0'],
    minRollbackIndex: 1,
    releases: [{ version: '1.0.0' }, { version: '1.2.0', from: '1.0.0', waves }],
  })
  await t.rejects(publishChannel(publisher, 'beta', { days, add: ['1.1.0'] }), {
    message: '1.1.0 was permanently revoked in channel beta',
  })
  await t.rejects(publishChannel(publisher, 'beta', { days, minRollbackIndex: 0 }), {
    message: /machines never go below it again/,
  })
  const open = await publishChannel(publisher, 'beta', { days, waves: [], critical: true })
  t.match(open.releases[1], { critical: true, waves: undefined })
})

t.test('a folder of somebody else', async t => {
  const theirs = await beginKeys(
    join(folder, 'theirs'),
    { rootKeys: 1, threshold: 1, days: 700 },
    passphrases,
  )
  const stranger = { ...publisher, keyring: theirs }
  await t.rejects(publishChannel(stranger, 'beta', { days }), {
    message: /the folder was made with other keys/,
  })
  await t.rejects(planRelease(stranger, { version: '2.0.0' }), {
    message: /the folder was made with other keys/,
  })
})

t.test('the day a release key is stolen', async t => {
  const changed = await changeKeys(
    keyring,
    { add: ['release'], remove: ['release-1'], days: 700 },
    passphrases,
  )
  const renewed = { ...publisher, keyring: changed.keyring }
  // A release that the thief planted must not be re-signed by accident.
  await release({ version: '6.6.6' }, [6])
  await t.rejects(publishChannel(renewed, 'beta', { days, add: ['6.6.6'] }), {
    message: /6\.6\.6\/release\.json is signed by a revoked key, and was never in this channel/,
  })
  t.strictSame(await readdir(join(out, 'root')), ['1.json'], 'nothing was published')
  await rm(join(out, 'release/amd64/6.6.6'), { recursive: true })
  const before = await readReleases(out, changed.keyring)
  await publishChannel(renewed, 'beta', { days })
  t.strictSame((await readdir(join(out, 'root'))).sort(), ['1.json', '2.json'])
  const after = await readReleases(out, changed.keyring)
  for (const version of ['1.0.0', '1.2.0']) {
    const one = after.find(({ release }) => release.version === version)!
    t.equal(one.envelope.signatures.length, 2, 'old machines and new ones take it')
    t.equal(one.sha256, before.find(({ release }) => release.version === version)!.sha256)
  }
})

t.test('an expired root is not published with', async t => {
  const { root } = (await Keyring.read(join(folder, 'keys')))!
  const late = Date.parse(root.expires) + DAY_MS
  const real = Date.now
  Date.now = () => late
  t.teardown(() => {
    Date.now = real
  })
  const expired = { ...publisher, keyring: (await Keyring.read(join(folder, 'keys')))! }
  await t.rejects(publishChannel(expired, 'beta', { days }), { message: /expired on/, hint: /keys renew/ })
  await t.rejects(planRelease(expired, { version: '3.0.0' }), { message: /expired on/ })
})

t.test('a document that was tampered with', async t => {
  const file = join(out, 'channel/amd64/beta.json')
  const text = await readFile(file, 'utf8')
  await writeFile(file, text.replace(/"sig":"..../, '"sig":"AAAA'))
  const current = { ...publisher, keyring: (await Keyring.read(join(folder, 'keys')))! }
  await t.rejects(publishChannel(current, 'beta', { days }), {
    message: /not signed by any of your channel keys/,
  })
})

t.test('a release has patches from the last three whose images are still there', async t => {
  const own = { ...publisher, out: join(folder, 'patched') }
  // Blocks that change places make new chunks of known bytes.
  const make = minor =>
    release(
      { version: `1.${minor}.0` },
      blocks.map(block => (block * (10 * minor + 1)) % 100),
      own,
    )
  const made = []
  for (let minor = 0; minor < 5; minor++) made.push(await make(minor))
  const hashes = made.map(({ root }) => root.verity.rootHash)
  const sources = ({ patches = [] }) =>
    patches.map(({ from, format }) => `${hashes.indexOf(from)}.${format}`).join(' ')
  t.strictSame(made.map(sources), [
    '',
    '0.2 0.1',
    '0.2 0.1 1.2 1.1',
    '0.2 0.1 1.2 1.1 2.2 2.1',
    '1.2 1.1 2.2 2.1 3.2 3.1',
  ])
  await rm(join(own.out, 'release/amd64/1.2.0/root.img'))
  await writeFile(join(own.out, 'release/amd64/1.3.0/root.img'), 'cut short')
  const last = await make(5)
  t.strictSame(sources(last), '4.2 4.1')
  const bytes = await readFile(join(own.out, 'release/amd64/1.5.0', last.patches[0].name))
  t.equal(createHash('sha256').update(bytes).digest('hex'), last.patches[0].sha256)
})

t.test('only old trials that no other channel offers are unused', async t => {
  const place = t.testdir()
  const by = { out: join(place, 'out'), keyring: await openKeys(join(place, 'keys')), passphrases }
  const trials = [1, 2, 3, 4, 5].map(time => `1.0.1-dev.260101.${time}`)
  for (const version of ['1.0.0', ...trials]) await release({ version }, [1, 2, 3], by)
  await publishChannel(by, 'stable', { days, add: [trials[0]] })
  t.strictSame(await unusedTrials(by, 'beta', trials.at(-1)), [trials[1]])
})

t.test('a release that lost its document is not overwritten', async t => {
  const place = t.testdir({ out: { release: { amd64: { '1.0.0': { 'root.img': 'data' } } } } })
  const by = { out: join(place, 'out'), keyring: await openKeys(join(place, 'keys')), passphrases }
  await t.rejects(release({ version: '1.0.0' }, [1, 2, 3], by), /exists but has no release.json/)
  t.equal(await readFile(join(by.out, 'release/amd64/1.0.0/root.img'), 'utf8'), 'data')
})
