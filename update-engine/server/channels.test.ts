import { copyFile, rm } from 'node:fs/promises'
import { createServer } from 'node:http'
import { join } from 'node:path'
import { json } from 'node:stream/consumers'
import t from 'tap'
import { setUpServer } from '../../test/lib/update/server.ts'
import { FLATCAR_APP } from '../omaha/request.ts'
import { channelExpiry } from './channels.ts'

const HOUR = 3_600_000
const DAY = 24 * HOUR

const targetOf = api => (group, version) =>
  api(`groups/${group}/rollout`, { body: { action: 'target', version } })
const metricsOf = async ({ server, admin }) =>
  await (await fetch(`${server().url}/metrics`, { headers: { authorization: `Bearer ${admin}` } })).text()
/** A time that falls on a whole second is written with an exponent, so texts cannot be compared. */
const sampleIn = (metrics, name) => Number(metrics.split(`\n${name} `)[1]?.split('\n')[0])

t.test("Set version offers and accepts only what the group's channel has", async t => {
  const { api, ask, mirror, release, offered } = await setUpServer(t)
  const target = targetOf(api)
  await ask('m1')
  await ask('m2', { track: 'beta' })
  // All of this is written while the server runs.
  const notes = 'Fixes <b>two</b> faults:\n- this'
  const more = [
    await release('1.3.0', { notes }),
    await release('1.4.0'),
    await release('1.0.1', { rollbackIndex: 0 }),
  ]
  await release('1.5.0')
  const absent = { ...more[0], version: '1.6.0' }
  await mirror.channel([...offered, ...more, absent], { revoked: ['1.4.0'], minRollbackIndex: 1 })
  for (const [group, version, error] of [
    ['stable', '1.4.0', /^version 1.4.0 is revoked in channel stable; set another/],
    ['stable', '1.5.0', /^channel stable does not offer version 1.5.0; run orlop channel stable --add 1.5.0/],
    ['stable', '1.6.0', /^there is no release 1.6.0 on this server; copy it to a --release folder/],
    ['stable', '1.0.1', /below the minimum rollback index/],
    ['beta', '1.3.0', /^there is no channel beta; run orlop channel beta --add 1.3.0/],
  ])
    t.match(await target(group, version), { status: 409, body: { field: 'version', error } }, String(error))
  const { releases } = (await api('releases?group=stable')).body
  t.strictSame(
    releases.map(({ version, notes }) => [version, notes]),
    [
      ['1.3.0', notes],
      ['1.2.0', undefined],
      ['1.1.0', undefined],
    ],
  )
  const beta = (await api('releases?group=beta')).body
  t.strictSame(beta.releases, [])
  t.match(beta.hint, /^there is no channel beta; run/)
  t.equal((await api('releases')).body.releases.length, 6, 'without a group, all that the folders have')
  t.equal((await api('groups/stable')).body.newer, '1.3.0')
  t.equal((await api('groups/beta')).body.newer, undefined)
  const begun = await target('stable', '1.3.0')
  t.strictSame([begun.status, begun.body.newer, begun.body.obstacle], [200, undefined, undefined])

  const [channel] = (await api('channels')).body.channels
  t.strictSame(channel.revoked, ['1.4.0'])
  t.strictSame(
    channel.releases.map(({ version, from, obstacle }) => [version, from, obstacle !== undefined]),
    [
      ['1.6.0', undefined, true],
      ['1.3.0', undefined, false],
      ['1.2.0', '1.1.0', false],
      ['1.1.0', undefined, false],
      ['1.0.1', undefined, true],
    ],
  )
  await mirror.channel(offered, { revoked: ['1.3.0'] })
  await api('releases')
  t.match((await api('groups/stable')).body.obstacle, /1.3.0 is revoked/, 'a later revocation is shown')
})

t.test('page, metrics, log and hook hear of an expiry in good time, once', async t => {
  const heard = []
  const all = Promise.withResolvers()
  const hook = createServer(async (request, response) => {
    heard.push(await json(request))
    response.end()
    if (heard.length === 4) all.resolve()
  })
  await new Promise(done => hook.listen(0, '127.0.0.1', done))
  t.teardown(() => hook.close())
  const served = await setUpServer(t, { hook: `http://127.0.0.1:${hook.address().port}/` })
  const { api, clock, mirror, offered, lines } = served
  const after = async days => {
    clock.now += days * DAY
    await api('releases')
    return (await api('channels')).body
  }
  const [valid] = (await after(3.9)).channels
  t.strictSame([valid.name, valid.state, valid.warning], ['stable', 'valid', undefined])
  const metrics = await metricsOf(served)
  t.equal(
    sampleIn(metrics, 'update_channel_expires_timestamp_seconds{channel="stable"}'),
    Date.parse(valid.expires) / 1000,
  )
  t.match(metrics, 'update_channel_releases{channel="stable"} 2\n')
  t.match((await after(0.2)).channels[0], {
    state: 'expiring',
    warning: /UTC; sign it again: orlop channel stable$/,
  })
  await after(1)
  t.match((await after(2)).channels[0], { state: 'expired', warning: /its machines cannot update/ })
  t.match((await api('releases?group=stable')).body.hint, /^channel stable expired on/)
  await mirror.channel(offered, { expires: new Date(clock.now + 7 * DAY).toISOString() })
  const expires = new Date(clock.now + 29 * DAY).toISOString()
  await mirror.writeRoot(2, mirror.rootDocument(2))
  await mirror.writeRoot(10, mirror.rootDocument(10, undefined, { expires }))
  t.match((await after(0)).root, { version: 10, state: 'expiring', warning: /orlop keys renew$/ })
  t.equal(
    sampleIn(await metricsOf(served), 'update_root_expires_timestamp_seconds'),
    Date.parse(expires) / 1000,
  )
  await all.promise
  const expected = [
    ['expiring', 'stable'],
    ['expired', 'stable'],
    ['renewed', 'stable'],
    ['expiring', undefined],
  ]
  t.strictSame(
    heard.map(({ kind, channel }) => [kind, channel]),
    expected,
  )
  t.match(heard[0].text, /^channel stable expires on \d{4}-/)
  t.equal(lines.filter(line => line.startsWith('channel stable expires')).length, 1)
  await served.server().state.store.settled()
  t.strictSame(
    (await api('activity')).body.events.map(({ kind, channel }) => [kind, channel]).reverse(),
    expected,
  )
})

t.test('a channel that is signed for one day is not always about to expire', async t => {
  const channel = { channel: 'a', created: new Date(0).toISOString(), expires: new Date(DAY).toISOString() }
  t.strictSame(
    [11, 13, 24].map(hours => channelExpiry(channel, hours * HOUR).state),
    ['valid', 'expiring', 'expired'],
  )
})

t.test('a wrong folder or document is named, and hides no other', async t => {
  const served = await setUpServer(t)
  const { api, ask, mirror, restart, lines } = served
  const { folder } = mirror
  await mirror.write('channel/amd64/beta.json', Buffer.from('<html>'))
  await copyFile(join(folder, 'channel/amd64/stable.json'), join(folder, 'channel/amd64/edge.json'))
  await mirror.write('release/amd64/1.3.0/release.json/file', Buffer.from(''))
  await restart({
    releases: [`${folder}-typo`, join(folder, 'release'), join(folder, 'channel/amd64/beta.json'), folder],
  })
  const { problems, channels } = (await api('channels')).body
  const expected = [
    /^--release .*-typo does not exist/,
    /^--release .*release has no releases; name the folder that has release\/ and channel\//,
    /beta.json.* is not a directory/,
    /1.3.0\/release.json.* is a directory/,
    /beta.json/,
    /edge.json is signed as channel stable, and is ignored/,
  ]
  t.equal(problems.length, expected.length)
  t.match(problems, expected)
  t.strictSame(lines, problems)
  t.match(await metricsOf(served), 'update_folder_problems 6\n')
  t.strictSame(
    channels.map(({ name }) => name),
    ['stable'],
  )
  await ask('m1')
  t.equal((await targetOf(api)('stable', '1.1.0')).status, 200)
})

t.test(
  'a server without --release gives out any version, from --url or the mirror of the machine',
  async t => {
    const { api, ask } = await setUpServer(t, { releases: [], url: 'https://files.example.org/orlop' })
    await ask('m1')
    await ask('f1', { appId: FLATCAR_APP })
    t.match((await api('releases?group=stable')).body, { isUnchecked: true, hint: /cannot check/ })
    t.equal((await targetOf(api)('stable', '7.0.0')).status, 200)
    t.strictSame((await ask('m1')).check, {
      status: 'ok',
      version: '7.0.0',
      codebases: ['https://files.example.org/orlop/release/amd64/7.0.0/'],
      packages: [],
    })
    t.match(await targetOf(api)('flatcar-stable', '7.0.0'), {
      status: 409,
      body: { error: /needs --release/ },
    })
  },
)

t.test('releases without any channel can be set, for machines that have a mirror', async t => {
  const { api, ask, mirror } = await setUpServer(t)
  await rm(join(mirror.folder, 'channel'), { recursive: true })
  await ask('m1')
  t.match((await api('releases?group=stable')).body, { releases: { length: 2 }, hint: /has no channels/ })
  t.equal((await targetOf(api)('stable', '1.1.0')).status, 200)
  t.equal((await targetOf(api)('stable', '1.3.0')).status, 409)
})

t.test("Flatcar's machines are told of their extensions, behind the system", async t => {
  const { api, ask, mirror, lines } = await setUpServer(t)
  const write = (name, text) => mirror.write(`amd64-usr/4230.2.2/${name}`, Buffer.from(text))
  const names = ['flatcar_production_update.gz', 'flatcar-zfs.gz', 'oem-qemu.gz']
  for (const name of [...names, 'version.txt', '.oem-azure.gz', 'oem-qemu (1).gz']) await write(name, name)
  await mirror.write('amd64-usr/4230.2.3/oem-qemu.gz', Buffer.from('the system is missing'))
  const flatcar = { appId: FLATCAR_APP, version: '4230.2.1' }
  await ask('f1', flatcar)
  t.equal((await targetOf(api)('flatcar-stable', '4230.2.3')).status, 409)
  t.equal((await targetOf(api)('flatcar-stable', '4230.2.2')).status, 200)
  const { packages, codebases } = (await ask('f1', flatcar)).check
  t.strictSame(
    packages.map(({ name, size }) => [name, size]),
    names.map(name => [name, name.length]),
  )
  t.equal(new Set(packages.map(({ sha256 }) => sha256)).size, 3)
  for (const name of names) t.equal(await (await fetch(`${codebases[0]}${name}`)).text(), name)
  t.match(lines.join('\n'), /oem-qemu \(1\).gz is ignored/)
  await write('oem-qemu.gz', 'copied whole')
  await api('releases')
  t.equal((await ask('f1', flatcar)).check.packages[2].size, 12)
})
