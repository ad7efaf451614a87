// Two hosts sign the same channels, and copy them in the worst order.

import { existsSync } from 'node:fs'
import { cp, mkdir, readdir, readFile, rm, stat, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import t, { type Test } from 'tap'
import { changeKeys, openKeys } from '../../build/release/host/keeper.ts'
import { Passphrases } from '../../build/release/host/passphrase.ts'
import { publishChannel, publishChannels, publishRelease } from '../../build/release/host/publish.ts'
import { planRelease } from '../../build/release/host/release.ts'
import { Destination } from '../../build/release/host/rsync.ts'
import { DAY_MS } from '../../build/release/time.ts'
import { temporaryFolder } from '../cli/lib/folder.ts'
import { provideRsync } from '../lib/rsync.ts'
import { channelIn, decisionsOf, documentsIn, releaseTiny } from '../lib/update/signer.ts'

await provideRsync(t)
const days = 7
const waves = [{ after: '2026-12-18T17:00:00Z', permyriad: 100 }]
const STABLE = 'channel/amd64/stable.json'
const passphrases = new Passphrases(undefined, undefined)
const offered = async (folder: string, name?: string) =>
  (await channelIn(folder, name)).releases.map(({ version }) => version)

/** Publishes 1.0.0 and 1.1.0 in stable, and makes 1.2.0 on the release host. */
async function setUp(t: Test) {
  const folder = await temporaryFolder(t, tmpdir(), 'orlop hosts ')
  const web = join(folder, 'web')
  await mkdir(web)
  const keyring = await openKeys(join(folder, 'keys'))
  const notes: string[] = []
  const host = (name: string) => ({
    out: join(folder, name),
    keyring,
    passphrases,
    destination: new Destination(web),
    note: (line: string) => void notes.push(line),
  })
  const releaser = host('releaser')
  const offline = { ...releaser, destination: undefined }
  for (const version of ['1.0.0', '1.1.0', '1.2.0']) await releaseTiny(offline, version)
  await publishChannel(releaser, 'stable', { days, add: ['1.0.0', '1.1.0'] })
  return { web, releaser, offline, timer: host('timer'), host, notes }
}

/** Has another host do its whole work just before this one copies its channels. */
function interrupt(destination: Destination, other: () => Promise<unknown>, times = 1): void {
  const put = destination.put.bind(destination)
  let left = times
  destination.put = async files => {
    if (files.has(STABLE) && left-- > 0) await other()
    await put(files)
  }
}

t.test('the timer copies last, from what it read before a revocation, a release and a wave', async t => {
  const { web, releaser, timer, notes } = await setUp(t)
  interrupt(timer.destination, () =>
    publishChannel(releaser, 'stable', { days, revoke: ['1.1.0'], add: ['1.2.0'], waves }),
  )
  await publishChannels(timer, undefined, { days })
  t.strictSame(decisionsOf(await channelIn(web)), decisionsOf(await channelIn(releaser.out)))
  t.strictSame(await offered(web), ['1.0.0', '1.2.0'])
  t.ok(notes.includes('channel stable lacked 1 of its signed changes, and includes them now'))
  t.strictSame(
    await readdir(join(web, 'release/amd64/1.2.0')),
    await readdir(join(releaser.out, 'release/amd64/1.2.0')),
  )
})

t.test('the release host copies last', async t => {
  const { web, releaser, timer } = await setUp(t)
  interrupt(releaser.destination, () =>
    publishChannel(timer, 'stable', { days, revoke: ['1.0.0'], version: '1.1.0', waves }),
  )
  await publishChannel(releaser, 'stable', { days, add: ['1.2.0'] })
  t.strictSame(await offered(web), ['1.1.0', '1.2.0'])
  const { revoked, releases } = await channelIn(web)
  t.strictSame(revoked, ['1.0.0'])
  t.strictSame(
    releases.map(one => one.waves),
    [waves, undefined],
  )
})

t.test('an old channel that is copied by hand, damaged or deleted is restored', async t => {
  const { web, releaser, host } = await setUp(t)
  const old = await readFile(join(web, STABLE))
  await publishChannel(releaser, 'stable', { days, add: ['1.2.0'], waves, remove: ['1.0.0'] })
  const wanted = decisionsOf(await publishChannel(releaser, 'stable', { days, revoke: ['1.1.0'], waves: [] }))
  await writeFile(join(web, STABLE), old)
  await publishChannels(host('first'), undefined, { days })
  t.strictSame(decisionsOf(await channelIn(web)), wanted)
  await writeFile(join(web, STABLE), old.toString().replace(/"sig":"..../, '"sig":"AAAA'))
  await t.rejects(publishChannels(releaser, undefined, { days }), {
    message: `${web}/${STABLE} is not signed by any of your channel keys, so only the other channels were signed`,
    hint: /^delete that file and sign channel stable again/,
  })
  await rm(join(web, STABLE))
  await publishChannel(host('second'), 'stable', { days })
  t.strictSame(decisionsOf(await channelIn(web)), wanted)
})

t.test('an edit without a destination waits, and gives way to a later one', async t => {
  const { web, releaser, offline, timer } = await setUp(t)
  await publishChannel(offline, 'stable', { days, add: ['1.2.0'], version: '1.1.0', waves })
  const { now } = Date
  t.teardown(() => void Object.assign(Date, { now }))
  Date.now = () => now() + 60_000
  await publishChannel(timer, 'stable', { days, waves: [], remove: ['1.0.0'] })
  await publishChannel(releaser, 'stable', { days })
  t.strictSame(await offered(web), ['1.1.0', '1.2.0'])
  t.equal((await channelIn(web)).releases[0]!.waves, undefined)
})

t.test('a revocation reaches every channel, for good', async t => {
  const { web, releaser, host, notes } = await setUp(t)
  await publishChannel(releaser, 'beta', { days: 2, add: ['1.1.0', '1.2.0'] })
  const [, beta] = await publishChannels(releaser, 'stable', { days, revoke: ['1.2.0'] })
  t.strictSame([await offered(web, 'beta'), beta!.revoked], [['1.1.0'], ['1.2.0']])
  t.equal(Date.parse(beta!.expires) - Date.parse(beta!.created), 2 * DAY_MS)
  t.strictSame(notes, ['channel beta no longer offers 1.2.0: revoked'])
  const message = '1.2.0 was permanently revoked in channel stable'
  await t.rejects(publishChannel(host('other'), 'alpha', { days, add: ['1.2.0'] }), { message })
  await t.rejects(planRelease(host('other'), { version: '1.2.0' }), { message })
})

t.test('mistakes and accidents', async t => {
  const { web, releaser, offline, timer, notes } = await setUp(t)
  const before = await documentsIn(web)
  await t.rejects(publishChannel({ ...timer, destination: undefined }, 'stable', { days }), {
    message: `there is no channel stable in ${timer.out}`,
  })
  await t.rejects(publishChannel(timer, 'stabel', { days }), {
    message: /no channel stabel in .*, only stable$/,
  })
  await t.rejects(releaseTiny(offline, '1.3.0', '語'.repeat(30_000)), {
    message: /^the notes take 90000 bytes/,
  })
  const { now } = Date
  Date.now = () => now() + 365 * DAY_MS
  const ahead = { ...timer, destination: Object.assign(new Destination(web), { readClock: Date.now }) }
  await t.rejects(publishChannel(ahead, 'stable', { days }), { message: /was last signed on/ }, 'both clocks')
  Date.now = now
  t.strictSame([await documentsIn(web), existsSync(timer.out)], [before, false])

  await rm(join(web, 'release/amd64/1.0.0'), { recursive: true })
  await publishChannel(timer, 'stable', { days })
  t.match(
    notes,
    [/offers 1\.0\.0, whose folder is missing/],
    'a deleted release does not let the channel expire',
  )
  await publishRelease(releaser, '1.2.0')
  t.ok((await stat(join(web, 'release/amd64/1.2.0/root.img'))).isFile())
  t.strictSame(await offered(web), ['1.0.0', '1.1.0'])
})

t.test('the timer follows new keys, and signs nothing of a thief', async t => {
  const { web, releaser, timer, host, notes } = await setUp(t)
  const thief = { ...host('thief'), destination: undefined, note: undefined }
  await cp(web, thief.out, { recursive: true })
  const rotate = async (role: 'release' | 'channel') => {
    const wish = { add: [role], remove: [`${role}-1`], days: 700 }
    releaser.keyring = (await changeKeys(releaser.keyring, wish, passphrases)).keyring
    await publishChannels(releaser, undefined, { days })
  }
  await rotate('release')
  t.equal((await publishChannels(timer, undefined, { days })).length, 1, 'with the first root alone')
  await rotate('channel')
  await t.rejects(publishChannels(timer, undefined, { days }), {
    message: /has to be signed by 1 of channel-2/,
  })
  await publishChannel(thief, 'stable', { days, revoke: ['1.1.0'] })
  for (const part of ['change', 'channel'])
    await cp(join(thief.out, part), join(web, part), { recursive: true })
  await publishChannels(releaser, undefined, { days })
  t.strictSame([await offered(web), (await channelIn(web)).revoked], [['1.0.0', '1.1.0'], []])
  t.match(notes, [/^ignored: .* is signed by a retired key$/])
})

t.test('new keys that are used before they are published', async t => {
  const { web, releaser, offline, timer, host, notes } = await setUp(t)
  const wish = { add: ['release', 'channel'] as const, remove: ['release-1', 'channel-1'], days: 700 }
  const { keyring } = await changeKeys(releaser.keyring, wish, passphrases)
  await releaseTiny({ ...offline, keyring }, '1.3.0')
  await publishRelease({ ...releaser, keyring }, '1.3.0')
  await publishChannel(timer, 'stable', { days, revoke: ['1.1.0'] })
  t.match(
    notes.at(-1),
    /^ignored: .*1\.3\.0.* is not signed by any of your release keys$/,
    'the timer goes on',
  )
  await publishChannel({ ...offline, keyring }, 'stable', { days, add: ['1.3.0'] })
  await t.rejects(publishChannels({ ...releaser, keyring }, undefined, { days }), {
    message: /has edits that the local folder lacks$/,
  })
  await publishChannels({ ...host('empty'), keyring }, undefined, { days })
  await publishChannels({ ...releaser, keyring }, undefined, { days })
  t.strictSame([await offered(web), (await channelIn(web)).revoked], [['1.0.0', '1.3.0'], ['1.1.0']])
})
