// The rules of time in docs/apps-images.md, "When an update comes". The worlds begin on 2027-01-15 at 08:00 UTC.

import t from 'tap'
import { imageNews, imageTroubles } from '#lib/troubles/images.ts'
import { afterLook } from '../../daemons/apps/alerts/decide.ts'
import { NO_STATE } from '../../daemons/apps/alerts/state.ts'
import { MARKED, openWorld, WATCHTOWER, waiting } from './auto-update-sim/stage.ts'
import { DAY, HOUR, MINUTE } from './auto-update-sim/world.ts'

const hoursOf = list => list.map(({ at }) => Math.floor(at / HOUR))
const mostIn = (asks, ms) =>
  Math.max(...asks.map(one => asks.filter(({ at }) => at >= one.at && at <= one.at + ms).length))
const many = (count, from, more) =>
  Object.fromEntries(Array.from({ length: count }, (_, at) => [`s${from + at}`, { ...more }]))

t.setTimeout(300_000)

t.test('100 marked images cost 100 requests a day, five an hour, whoever leads', async t => {
  const world = await openWorld(t, many(100, 0, MARKED))
  // A second app has ten of them in another spelling, and one of another registry.
  const twins = Object.keys(many(10, 0)).map(name => [
    name,
    { ...MARKED, image: `docker.io/library/${name}:1` },
  ])
  await world.deploy(
    { ...Object.fromEntries(twins), own: { ...MARKED, image: 'r.example/own' } },
    { app: 'blog' },
  )
  for (let hours = 0; hours < 72; hours += 1.5) {
    const stop = world.lead({ pollMs: 5 * MINUTE })
    await world.pass(1.5 * HOUR + 1_000)
    stop()
  }
  const hub = world.asks.filter(({ name }) => !name.startsWith('r.example'))
  const days = [0, 1, 2].map(day => hub.filter(({ at }) => Math.floor(at / DAY) === day).length)
  t.comment(
    `requests on three days: ${days}; most in an hour: ${mostIn(hub, HOUR)}, in six: ${mostIn(hub, 6 * HOUR)}`,
  )
  t.strictSame([days, mostIn(hub, HOUR), mostIn(hub, 6 * HOUR)], [[100, 100, 100], 5, 30])
  t.strictSame(
    [
      ...new Set(
        Map.groupBy(hub, ({ name }) => name)
          .values()
          .map(all => all.length),
      ),
    ],
    [3],
  )
  t.strictSame(
    hoursOf(world.asks.filter(one => !hub.includes(one))),
    [0, 24, 48],
    'another registry does not queue',
  )
  t.strictSame(world.pulls, [])
})

t.test('100 images without a mark cost 100 requests a week, and one message', async t => {
  const world = await openWorld(t, many(100, 0))
  for (let at = 0; at < 100; at += 2) world.publish(`s${at}:1`, { version: 'second' })
  world.lead({ pollMs: 31 * MINUTE })
  let [state, told] = [NO_STATE, []]
  while (world.elapsed < 20 * DAY) {
    await world.pass(4 * HOUR)
    const look = {
      troubles: [],
      unseen: [],
      minutes: 1,
      now: world.now,
      minuteMs: MINUTE,
      hooks: ['a'],
      isMuted: false,
    }
    const events = imageNews(await world.listing(), world.now)
    state = afterLook(state, { ...look, events })
    told.push(...state.outboxes.a.changes.splice(0).map(({ notice }) => ({ ...notice, at: world.elapsed })))
  }
  const weeks = [0, 1, 2].map(
    week => world.asks.filter(({ at }) => Math.floor(at / (7 * DAY)) === week).length,
  )
  t.comment(`requests in three weeks: ${weeks}`)
  t.strictSame([weeks, world.pulls, world.updates], [[0, 100, 100], [], []])
  t.strictSame(
    told.map(({ at, what }) => `${Math.floor(at / DAY)} ${what}`),
    [8, 15].map(day => `${day} 50 images of apps are out of date`),
  )
  t.match(told[0].why, /^s0:1 \(shop\), s10:1 \(shop\), .* and \d+ more$/)
  t.match(await world.said(), /^s0:1: newer image since 2027-01-22\n/)
})

t.test(
  'monitor-only is asked daily and never updated, and off, a pin or a trial ends the asking',
  async t => {
    const web = { labels: { ...MARKED.labels, [`${WATCHTOWER}.monitor-only`]: 'true' } }
    const world = await openWorld(t, { web, pinned: { image: `db@sha256:${'0'.repeat(64)}` } })
    world.publish('web:1', { version: 'second' })
    world.lead()
    await world.pass(3 * DAY)
    t.strictSame([world.asks.map(({ name }) => name), world.pulls], [['web:1', 'web:1', 'web:1'], []])
    t.equal(await world.said(), 'web:1: newer image since 2027-01-15')
    await world.deploy({ web: MARKED }, { autoUpdate: ['off'] })
    await world.pass(8 * DAY)
    t.strictSame([world.asks.length, await world.said()], [3, ''])
    world.isTrial = true
    await world.deploy({ web: MARKED }, { autoUpdate: [] })
    await world.pass(2 * DAY)
    t.strictSame([world.asks.length, world.runs('web')], [3, 'first'])
  },
)

t.test('after 429 the registry has six hours of rest, and three days of failures are a warning', async t => {
  const world = await openWorld(t, { a: MARKED, b: MARKED, c: { ...MARKED, image: 'r.example/c' } })
  world.trouble = name => (name === 'a:1' && world.elapsed < HOUR ? 'toomanyrequests: slow down' : undefined)
  world.lead()
  await world.pass(20 * HOUR)
  t.strictSame(
    world.asks.map(({ name, at }) => `${Math.floor(at / HOUR)} ${name}`),
    ['0 a:1', '0 r.example/c:latest', '6 b:1', '6 a:1'],
  )

  world.trouble = name => (name.includes('/') ? undefined : 'no such host')
  const troubles = async () =>
    imageTroubles(await world.listing(), world.now).map(({ what, why }) => `${what}: ${why}`)
  await world.pass(10 * HOUR + 3 * DAY - HOUR)
  t.strictSame(await troubles(), [])
  await world.pass(2 * HOUR)
  t.strictSame(await troubles(), ['shop: a:1 and 1 other image cannot be kept fresh: no such host'])
  world.trouble = () => undefined
  await world.pass(DAY + HOUR)
  t.strictSame(await troubles(), [])
})

t.test('a digest waits 24 hours from its first sight, or as its label says', async t => {
  const world = await openWorld(t, { a: MARKED, b: waiting('0'), c: waiting('90m'), d: waiting('1w2d') })
  for (const name of 'abcd') world.publish(`${name}:1`, { version: 'second' })
  world.lead()
  await world.pass(HOUR)
  t.match(
    await world.said(),
    /^a:1: newer image since 2027-01-15; its update waits until 2027-01-16 08:11 UTC\nb:1: auto-update: without a wait; up to date at 08:11 UTC\n/,
  )
  await world.pass(10 * DAY)
  t.strictSame(hoursOf(world.updates), [0, 1, 24, 216])
  t.strictSame(
    [...'abcd'].map(name => world.runs(name)),
    Array(4).fill('second'),
  )
  t.strictSame(
    world.apps
      .get('shop')
      .revisions.get(5)
      .services.map(({ image }) => image.name),
    ['a:1', 'b:1', 'c:1', 'd:1'],
  )
})

t.test(
  'a digest that is withdrawn during its wait is never installed, also after the last request',
  async t => {
    const world = await openWorld(t, { web: waiting('12h') })
    world.publish('web:1', { version: 'bad' })
    world.lead()
    await world.pass(11 * HOUR)
    world.publish('web:1', { version: 'first' })
    await world.pass(12 * HOUR)
    t.strictSame([world.asks.length, world.updates], [1, []])
    t.match(await world.said(), /up to date/)

    world.publish('web:1', { version: 'bad too' })
    await world.pass(12 * HOUR)
    world.publish('web:1', { version: 'mended' })
    await world.pass(DAY)
    t.strictSame(
      [hoursOf(world.updates), world.runs('web')],
      [[48], 'mended'],
      'its successor has a wait of its own',
    )
  },
)

t.test('a tag that keeps moving is followed after seven days', async t => {
  const world = await openWorld(t, { web: MARKED })
  world.lead()
  for (let build = 1; world.elapsed < 16 * DAY; build++) {
    world.publish('web:1', { version: `${build}` })
    await world.pass(12 * HOUR)
  }
  t.strictSame(
    world.updates.map(({ at }) => Math.floor(at / DAY)),
    [7, 15],
  )
})

t.test('an update waits for the window, the machines, the lock and its app', async t => {
  const world = await openWorld(t, { web: waiting('0'), worker: {} })
  world.publish('web:1', { version: 'second' })
  const obstacles = {
    'the reboot window': isOn => (world.isWindowOpen = () => !isOn),
    'core-03 to be up': isOn => (world.cluster.down = isOn ? ['core-03'] : []),
    'the reboot lock to be free': isOn => (world.cluster.lockHolders = isOn ? ['ann'] : []),
    'a newer release on core-01': isOn => (world.cluster.knowsAutoUpdate = !isOn),
    'worker to be healthy': isOn => world.unhealthy[isOn ? 'add' : 'delete']('worker'),
    'the end of the maintenance': isOn =>
      world.change(({ head }) => ({ ...head, maintenance: isOn ? { since: 0, by: '' } : undefined })),
  }
  for (const [why, set] of Object.entries(obstacles)) {
    await set(true)
    const stop = world.lead()
    await world.pass(HOUR + MINUTE)
    t.strictSame(
      [await world.said(), world.pulls],
      [`web:1: newer image since 2027-01-15; its update waits for ${why}`, []],
    )
    stop()
    await set(false)
  }
  for (const [why, set] of Object.entries(obstacles)) {
    world.duringPull = () => void set(true)
    const stop = world.lead()
    await world.pass(12 * MINUTE)
    t.strictSame([world.pulls.splice(0), world.updates], [['web:1'], []], `${why}, since the pull`)
    stop()
    await set(false)
  }
  world.duringPull = () => {}
  world.lead()
  await world.pass(HOUR)
  t.equal(world.runs('web'), 'second')
})

t.test('apps take turns in a weekly window of 30 minutes, also under two leaders', async t => {
  const world = await openWorld(t)
  for (const app of 'abcde') await world.deploy({ web: { ...MARKED, image: `${app}:1` } }, { app })
  for (const app of 'abcde') world.publish(`${app}:1`, { version: 'second' })
  world.isWindowOpen = ms => (ms + 5 * DAY) % (7 * DAY) < 30 * MINUTE
  world.rolloutMs = 10 * MINUTE
  for (const pollMs of [6 * MINUTE, 6 * MINUTE]) world.lead({ pollMs })
  await world.pass(9 * DAY + HOUR)
  t.strictSame(
    world.updates.map(({ app, at }) => `${app} ${Math.floor(at / DAY)}`),
    ['a 2', 'b 2', 'c 2', 'd 9', 'e 9'],
  )
  t.strictSame(
    world.updates.filter((one, at) => !world.isWindowOpen(one.at) || one.at < world.updates[at - 1]?.endedAt),
    [],
  )
  t.strictSame(world.asks.filter(({ name }) => name === 'a:1').length, 10, 'one request a day')
})

t.test('a leader that has slept through the turn of its successor begins no second app', async t => {
  const world = await openWorld(t)
  for (const app of 'ab') await world.deploy({ web: { ...waiting('0'), image: `${app}:1` } }, { app })
  for (const app of 'ab') world.publish(`${app}:1`, { version: 'second' })
  const held = Promise.withResolvers<void>()
  world.lead({ pollMs: MINUTE, step: name => (name === 'before head' ? held.promise : Promise.resolve()) })
  await world.pass(MINUTE + 1_000)
  world.trouble = name => (name === 'a:1' ? 'no such host' : undefined)
  world.lead({ pollMs: 10_000 })
  await world.pass(MINUTE)
  held.resolve()
  await world.pass(HOUR)
  const [first, second] = world.updates
  t.strictSame([world.updates.length, first.app, second.at >= first.endedAt], [2, 'a', true])
})

t.test('a leader that dies at any step costs no second request, and no second update', async t => {
  const steps = []
  for (let last = 1, hasDied = true; hasDied; last++) {
    const world = await openWorld(t, { web: waiting('0') })
    world.publish('web:1', { version: 'second' })
    let count = 0
    hasDied = false
    const stop = world.lead({
      async step(name) {
        if (++count < last) return
        hasDied = steps.push(name) > 0
        await new Promise(() => {})
      },
    })
    await world.pass(15 * MINUTE)
    stop()
    world.lead({ pollMs: HOUR })
    await world.pass(23 * HOUR)
    t.ok(world.asks.length <= 1, `one request on the day of a death ${steps.at(-1)}`)
    await world.pass(3 * HOUR)
    t.strictSame(
      [world.updates.length, world.runs('web'), [...world.apps.get('shop').revisions.keys()]],
      [1, 'second', [1, 2]],
    )
  }
  t.comment(`a leader has died at ${steps.length} steps`)
  t.strictSame([...new Set(steps.map(name => name.split(' ')[1]))], ['set', 'ask', 'pull', 'head'])
})

t.test(
  'a pull that fails is repeated after ever longer pauses, of six hours after a 429, and bans nothing',
  async t => {
    for (const [words, count] of [
      ['no space left on device', 5],
      ['toomanyrequests: slow down', 2],
    ]) {
      const world = await openWorld(t, { web: waiting('0') })
      world.publish('web:1', { version: 'second' })
      world.trouble = (_, kind) => (kind === 'pull' ? words : undefined)
      world.lead({ pollMs: 4 * MINUTE })
      await world.pass(12 * HOUR)
      t.equal(world.pulls.length, count)
      t.match(
        await world.said(),
        `its update waits for another try at its registry; its registry fails since 2027-01-15: ${words}`,
      )
      world.trouble = () => undefined
      await world.pass(5 * HOUR)
      t.equal(world.runs('web'), 'second')
    }
  },
)

t.test('neither a clock that was a year ahead nor a damaged key ends the updates', async t => {
  const world = await openWorld(t)
  world.skewMs = 365 * DAY
  await world.deploy({ web: MARKED })
  world.lead()
  await world.pass(HOUR)
  world.skewMs = 0
  world.publish('web:1', { version: 'second' })
  await world.pass(2 * DAY + HOUR)
  t.equal(world.runs('web'), 'second')
  for (const text of ['', '{"format":1,"images":{"web:1":null},"registries":{}}', '{"format":2}']) {
    world.publish('web:1', { version: text })
    world.etcd.get('/_orlop/images').value = text
    await world.pass(DAY - HOUR)
    t.not(world.runs('web'), text)
    await world.pass(2 * HOUR)
    t.equal(world.runs('web'), text)
  }
  t.strictSame(
    world.log.filter(line => line.startsWith('auto-update')),
    [],
  )
})

t.test('a deleted tag is not pulled again, and its next image has a full wait', async t => {
  const world = await openWorld(t, { web: waiting('12h') })
  world.publish('web:1', { version: 'second' })
  world.lead({ pollMs: 30 * MINUTE })
  await world.pass(HOUR)
  world.trouble = () => 'manifest unknown: manifest unknown'
  await world.pass(10 * DAY - 2 * HOUR)
  t.strictSame([world.pulls.length, world.asks.length], [1, 10])
  t.match(
    await world.said(),
    /^web:1: auto-update: after 12h; its tag is gone from the registry since 2027-01-15: /,
  )
  t.equal(imageTroubles(await world.listing(), world.now).length, 1)
  world.trouble = () => undefined
  world.publish('web:1', { version: 'third' })
  await world.pass(DAY)
  const { at: seenAt } = world.asks.at(-1)
  t.strictSame([world.runs('web'), Math.floor((world.updates[0].at - seenAt) / HOUR)], ['third', 12])
})

t.test('a cooldown of over seven days is also the longest wait for a tag that keeps moving', async t => {
  const world = await openWorld(t, { web: waiting('14d') })
  world.lead({ pollMs: HOUR })
  for (let build = 1; world.elapsed < 16 * DAY; build++) {
    world.publish('web:1', { version: `${build}` })
    await world.pass(DAY)
  }
  t.strictSame(
    world.updates.map(({ at }) => Math.floor(at / DAY)),
    [14],
  )
})

t.test('a service that is down is told of its newer image, with the command', async t => {
  const world = await openWorld(t, { web: MARKED })
  world.publish('web:1', { version: 'mended' })
  world.unhealthy.add('web')
  world.lead({ pollMs: HOUR })
  await world.pass(2 * HOUR)
  t.match(imageTroubles(await world.listing(), world.now), [
    { what: 'shop: web is not healthy, and has a newer image', command: 'fleetctl redeploy shop web=1' },
  ])
  await world.pass(16 * DAY)
  t.match(imageNews(await world.listing(), world.now), [{ why: 'web:1 (shop, waits)' }])
  t.strictSame(world.updates, [])
})
