// The guards of a nightly run before it signs, offers, rolls out or deletes. The releases, keys and channel are real.

import { cpSync, existsSync, readdirSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { UserError } from '#lib/errors.ts'
import { silent } from '#lib/progress.ts'
import { expectedText } from '../../../../test/lib/expected.ts'
import { Builder, openPlace } from '../../../../test/lib/servers/builder.ts'
import { changesFolder } from '../../../release/changes.ts'
import { Passphrases } from '../../../release/host/passphrase.ts'
import { DAY_MS } from '../../../release/time.ts'
import { Releases } from '../../host/releases.ts'
import { firstReport } from '../../order.ts'

const BEGIN = Date.UTC(2026, 0, 1)
const release = number => `2026.101.${number}`
const OLD = [0, 1, 2, 3].map(release)
const NEXT = release(4)
let clock = BEGIN
t.capture(Date, 'now', () => clock)
const place = await openPlace(t)

const base = new Builder(place, BEGIN)
for (const _ of OLD) {
  base.debian.upload('sudo', 0, false)
  await base.releases.make(base.debian.builder, { isQuick: true })
  await base.releases.offer()
}

/** Returns a builder with four releases, of which the first is spent, and with a fix that waits. */
function builder(more = {}) {
  const fleet = { running: [release(3)], rollout: { version: release(3), state: 'done' } }
  const one = Object.assign(new Builder(place, BEGIN), { fleet }, more)
  clock = BEGIN
  cpSync(base.path, one.path, { recursive: true })
  one.debian.uploads.splice(0, Infinity, ...base.debian.uploads)
  one.debian.upload('linux', 0, false)
  return one
}

const KEPT = OLD.slice(1)
const UNCHANGED = [KEPT, KEPT, []]
const RELEASED = [[...KEPT, NEXT], [...KEPT, NEXT], [NEXT]]

t.test(
  'each step fails once: nothing follows it, a person is told, and the next night makes up for it',
  async t => {
    const good = builder()
    t.strictSame([await good.night(), await good.state()], ['good', RELEASED])
    const text = `${good.steps.join('\n')}\n`
    t.equal(text, expectedText('cluster/night.txt', text), 'the order of the steps')
    for (const [at, name] of good.steps.entries()) {
      const one = builder()
      const outcome = await one
        .night((_, index) => index === at && Promise.reject(new UserError('it has failed')))
        .catch(() => 'thrown')
      const harms = one.steps
        .slice(at + 1)
        .filter(step => ['make', 'offer', 'prolong', 'rollOut', 'forgetChanges'].includes(step))
      const [here, offered] = await one.state()
      const isTold =
        outcome === 'thrown' || (outcome !== 'good' && one.report.failure.why === 'it has failed')
      const isSound = [...KEPT, ...offered].every(
        version => here.includes(version) && offered.includes(version),
      )
      t.strictSame({ harms, isTold, isSound }, { harms: [], isTold: true, isSound: true }, `${at} ${name}`)
      // An earlier failure leaves nothing behind that the next night could trip over.
      if (at < good.steps.indexOf('rehearse')) continue
      await one.night()
      const last = (await one.releases.offered()).at(-1)
      t.strictSame(
        [last >= NEXT, one.targets, one.report.failure],
        [true, [last], undefined],
        'the next night',
      )
    }
  },
)

t.test('the channel is signed though etcd is down, or the disk was full', async t => {
  const signed = async one => (await one.releases.channel()).version > (await base.releases.channel()).version
  const down = builder()
  await t.rejects(down.night(name => name === 'readReport' && Promise.reject(new UserError('etcd is down'))))
  t.ok(await signed(down))
  const full = builder()
  const noSpace = Object.assign(new Error('no space'), { code: 'ENOSPC' })
  t.equal(
    await full.night(
      name => name === 'prolong' && !full.steps.includes('emptyCache') && Promise.reject(noSpace),
    ),
    'good',
  )
})

t.test(
  'a release that fails its rehearsal is deleted, and only a change or a person has it tried again',
  async t => {
    const one = builder({ verdict: { kind: 'failed', why: 'it does not start' } })
    t.strictSame([await one.night(), await one.state()], ['good', UNCHANGED])
    t.notOk(existsSync(join(one.path, 'install', NEXT)))
    one.verdict = { kind: 'passed' }
    t.strictSame([await one.night(), one.steps.includes('make')], ['good', false])
    t.match(one.report.held, [{ source: 'linux', why: '3 has failed the rehearsal: it does not start' }])
    one.order.stamp = 'second'
    t.strictSame([await one.night(), await one.state()], ['good', RELEASED])
  },
)

t.test('--no-rehearsal counts for one release, and the report says so', async t => {
  const one = builder({ verdict: { kind: 'failed', why: 'it does not start' } })
  one.order.skipsRehearsal = true
  await one.night()
  t.strictSame([await one.state(), one.report.release.unrehearsed], [RELEASED, 'a person has said so'])
  one.debian.upload('sudo', 0, false)
  t.strictSame([await one.night(), one.targets], ['good', [NEXT]])
  const small = builder({ verdict: { kind: 'skipped', why: 'no memory' } })
  await small.night()
  t.equal(small.report.release.unrehearsed, 'no memory')
})

t.test('a pause holds a release back, also one that comes during the build', async t => {
  const one = builder()
  await one.night(name => name === 'rehearse' && Object.assign(one.fleet.rollout, { state: 'paused' }))
  await one.night()
  t.strictSame([one.targets, one.steps.includes('make')], [[], false])
  one.fleet.rollout.state = 'done'
  await one.night()
  t.strictSame(one.targets, [NEXT])
})

t.test(
  'a release that was rolled back is not rolled out again, and the next one follows what the machines run',
  async t => {
    const one = builder()
    one.report = firstReport(one.order, BEGIN, true)
    await one.night()
    for (const rollout of [
      { version: release(3), state: 'done', isBack: true },
      { version: NEXT, state: 'halted', before: release(3) },
    ]) {
      one.fleet.rollout = rollout
      t.strictSame([await one.night(), one.targets], ['good', [NEXT]])
      t.match(one.report.fixes, [{ source: 'linux' }], 'the fix still waits')
    }
  },
)

t.test('a release stays while a machine or the roll-out may need it', async t => {
  const fleets = [
    { running: [release(0), release(3)] },
    { running: [] },
    { running: [release(3)], rollout: { version: release(0), state: 'running', isBack: true } },
    { running: [release(3)], rollout: { version: release(3), state: 'done', before: release(0) } },
  ]
  for (const fleet of fleets) {
    const one = builder({ fleet })
    await one.night()
    t.strictSame((await one.state()).slice(0, 2), Array(2).fill([...OLD, NEXT]), JSON.stringify(fleet))
  }
})

t.test('a new release is above what any machine runs', async t => {
  const one = builder({ fleet: { running: [release(7)] } })
  await one.night()
  t.strictSame(one.targets, [release(8)])
})

t.test('nothing is signed by a clock that Debian does not confirm', async t => {
  const channel = await base.releases.channel()
  const cases = [
    ['a year ahead', 365, 0, ''],
    ['a year behind', -365, 0, ''],
    ['a week on, without a mirror', 8, 8, 'mirror down'],
    ['a week on, with an index that is days old', 8, 3, ''],
  ]
  for (const [name, days, trueDays, kind] of cases) {
    const one = builder()
    Object.assign(one.debian, { now: BEGIN + trueDays * DAY_MS, fault: { kind, since: 0 } })
    clock = BEGIN + days * DAY_MS
    t.strictSame(
      [await one.night(), await one.releases.channel(), await one.state()],
      ['again', channel, [OLD, OLD, []]],
      name,
    )
  }
  const one = builder()
  clock = one.debian.now = BEGIN + 8 * DAY_MS
  t.strictSame([await one.night(), one.targets], ['good', ['2026.109.0']], 'a builder that was off')
})

t.test('a mirror that has gone back in time gives no release', async t => {
  const one = builder()
  await one.night()
  rmSync(join(one.path, 'release/amd64', NEXT), { recursive: true })
  one.debian.fault = { kind: 'mirror stale', since: BEGIN - DAY_MS }
  t.equal(await one.night(), 'again')
  t.match(one.report, {
    failure: { why: /older than the last release/ },
    warnings: [{ key: 'lost-releases' }],
  })
})

t.test('a run that is stopped offers nothing more, and one that was cut off is reported', async t => {
  for (const step of ['look', 'make', 'rehearse']) {
    const one = builder()
    t.equal(await one.night(name => name === step && one.stop.abort()), 'failed')
    t.strictSame(
      [await one.state(), one.report.failure, one.report.running],
      [UNCHANGED, undefined, undefined],
      step,
    )
  }
  const one = builder()
  await new Promise(cut => one.night(name => name === 'rehearse' && new Promise(cut)))
  t.strictSame((await one.state())[0], [...KEPT, NEXT])
  let seen = ''
  await one.night(name => {
    if (name !== 'look') return
    seen = one.report.failure.why
    throw new UserError('no mirror')
  })
  t.match(seen, 'the last run was cut off while rehearsing')
  t.strictSame(
    await one.state(),
    UNCHANGED,
    'its release, which has not passed, is never signed into the channel',
  )
})

t.test('a mark that is stale or damaged deletes no release', async t => {
  for (const mark of [release(3), '', '..']) {
    const one = builder()
    writeFileSync(join(one.path, '.draft'), mark)
    await one.releases.dropDraft()
    t.strictSame(await one.state(), [OLD, OLD, []], mark)
  }
})

t.test('what is lost does not count as unwanted', async t => {
  const one = builder()
  await one.releases.forget(release(3))
  await one.releases.prolong()
  t.strictSame(await one.releases.offered(), OLD, 'signing takes nothing out')
  rmSync(join(one.path, 'channel'), { recursive: true })
  await one.releases.renew()
  t.strictSame((await one.state())[0], OLD.slice(0, 3), 'without a channel no release is deleted')
  const empty = new Builder(place, BEGIN)
  await empty.releases.prolong()
  t.equal(await empty.releases.channel(), undefined, 'and without releases no channel is made')
  const places = { keys: join(empty.path, 'private'), path: empty.path }
  const keyless = new Releases(
    { ...empty.plan, keys: join(empty.path, 'keys'), history: ['1'] },
    new Passphrases(),
    silent,
    places,
  )
  await t.rejects(keyless.ensureKeys(), /keys\/root is missing/, 'a cluster that runs gets no new keys')
})

t.test('a release that no channel has offered does not get in by a renewal', async t => {
  const one = builder()
  await one.releases.make(one.debian.builder, { isQuick: true })
  await one.releases.renew()
  t.strictSame(await one.state(), [OLD, OLD, []])
})

t.test('the rehearsal starts from the release that the machines have gone back to', async t => {
  const one = builder({ fleet: { running: [release(2)], rollout: { version: release(2), isBack: true } } })
  await one.night()
  t.match(one.cast, { former: release(2), next: NEXT })
})

t.test('a lost release is followed by a higher one, though nothing else has changed', async t => {
  const one = builder()
  await one.night()
  one.debian.uploads.pop()
  rmSync(join(one.path, 'release/amd64', NEXT), { recursive: true })
  await one.night()
  t.strictSame(one.targets, [NEXT, release(5)])
})

t.test("the channel's newest edits stay on record, and no disc is made of another system", async t => {
  const one = builder()
  const edits = () => readdirSync(join(one.path, changesFolder(), 'stable'))
  const before = edits()
  await one.releases.forgetChanges()
  t.strictSame([edits(), before.length], [before, OLD.length])
  writeFileSync(join(one.path, 'install', release(3), 'system'), 'another')
  await t.rejects(
    one.releases.makeDisc(one.debian.builder, { version: release(3) }, join(one.path, 'disc')),
    /builds another system/,
  )
})
