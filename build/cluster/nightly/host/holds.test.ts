// A bad upload is held and the others go out, night by night. The releases, the resolver and the report are real.

import t from 'tap'
import { UserError } from '#lib/errors.ts'
import { decodeReport } from '#lib/fixes/codec.ts'
import { fixesLines, fixesTrouble } from '#lib/fixes/judge.ts'
import { Builder, openPlace } from '../../../../test/lib/servers/builder.ts'
import { DAY_MS } from '../../../release/time.ts'
import { firstReport } from '../../order.ts'
import { shortWindowLine } from '../../window.ts'

const BEGIN = Date.UTC(2026, 0, 1)
let clock = BEGIN
t.capture(Date, 'now', () => clock)
const place = await openPlace(t)

/** Returns a builder whose machines run its first release. Its rehearsal finds what is broken, if `rehearses`. */
async function open({ rehearses = true } = {}) {
  clock = BEGIN
  const one = new Builder(place, clock)
  const first = await one.releases.make(one.debian.builder, { isQuick: true })
  await one.releases.offer()
  one.fleet.running = [first]
  one.report = firstReport(one.order, clock, true)
  const contents = version => one.releases.contentsOf(version)
  const isBroken = async version =>
    one.debian.uploadsIn(await contents(version)).some(({ isBroken }) => isBroken)
  one.judge = async ({ next }) =>
    !rehearses
      ? { kind: 'skipped', why: 'no memory' }
      : (await isBroken(next))
        ? { kind: 'failed', why: 'it does not start' }
        : { kind: 'passed' }
  const seen = {
    one,
    halts: 0,
    upload: (source, more = {}) => Object.assign(one.debian.upload(source, 0, false), more),
    /** A night, and then the machines try what is rolled out. */
    async day(before?) {
      one.debian.now = clock += DAY_MS
      const outcome = await one.night(before)
      const { rollout, running } = one.fleet
      if (rollout?.state !== 'running') return outcome
      const isHalted = await isBroken(rollout.version)
      Object.assign(rollout, {
        state: isHalted ? 'halted' : 'done',
        before: running[0],
        failed: Number(isHalted),
      })
      if (isHalted) seen.halts++
      else one.fleet.running = [rollout.version]
      return outcome
    },
    back() {
      const { before } = one.fleet.rollout
      one.fleet = {
        running: [before],
        rollout: { version: before, state: 'done', isBack: true, startedAt: `${clock}` },
      }
    },
    /** Returns the uploads that the machines have gained, and the held sources. */
    async state() {
      const running = await contents(one.fleet.running[0])
      const has = one.debian.uploadsIn(running).filter(({ version }) => version > 2)
      const node = running.node === '24.24.0' ? [] : [`node ${running.node}`]
      return [
        [...has.map(({ source, version }) => `${source} ${version}`), ...node].join(', '),
        (one.report.held ?? []).map(({ source, cause }) => `${source}: ${cause}`).join(', '),
      ]
    },
    command: (retry, more = {}) => Object.assign(one.order, { stamp: `${one.order.stamp}+`, retry }, more),
  }
  return seen
}

t.test(
  'the rehearsal finds the bad one of four in one night, and status and one warning name it',
  async t => {
    const { one, upload, day, state } = await open()
    for (const source of ['glibc', 'linux', 'openssl']) upload(source)
    upload('sudo', { isBroken: true })
    t.equal(await day(), 'good')
    t.strictSame([await state(), one.targets.length], [['glibc 3, linux 3, openssl 3', 'sudo: rehearsal'], 1])
    const builds = one.debian.builds
    for (const _ of [1, 2, 3]) await day()
    t.equal(one.debian.builds, builds, 'it is not built again')
    t.strictSame(fixesLines(one.report, one.fleet.running, clock).slice(2), [
      'sudo is held at 2 since 2026-01-02 00:00 UTC, because 3 has failed the rehearsal: it does not start',
      '1 fix waits:',
      '  sudo 2 → 3, names 1 CVE (since 2026-01-02 00:00 UTC; it is held)',
    ])
    t.strictSame(
      [one.report.warnings.map(({ what }) => what), fixesTrouble(one.report, one.fleet.running, clock)],
      [['sudo is held, and other fixes go on'], undefined],
    )
    upload('sudo')
    const { running } = one.fleet
    await day()
    t.equal(
      fixesTrouble(one.report, running, clock),
      undefined,
      'the end of a hold does not make its fix overdue',
    )
    t.strictSame([await state(), one.report.warnings], [['glibc 3, linux 3, openssl 3, sudo 4', ''], []])
  },
)

t.test('a package that fails the build is tried again each night', async t => {
  const { one, upload, day, state } = await open()
  const bad = upload('glibc', { breaksBuild: true })
  upload('sudo')
  await day()
  await day()
  t.strictSame([await state(), one.report.held[0].since], [['sudo 3', 'glibc: build'], BEGIN + DAY_MS])
  bad.breaksBuild = false
  await day()
  t.strictSame(await state(), ['glibc 3, sudo 3', ''])
})

t.test('without a rehearsal the machines tell, and the culprit then stays out', async t => {
  const seen = await open({ rehearses: false })
  const { upload, day, state } = seen
  upload('openssl', { isBroken: true })
  for (const source of ['glibc', 'sudo']) upload(source)
  for (const _ of [1, 2, 3, 4]) await day()
  t.strictSame(await state(), ['glibc 3, sudo 3', 'openssl: rollout'])
  const { halts } = seen
  upload('linux')
  seen.command('tested')
  await day()
  t.strictSame([await state(), seen.halts], [['glibc 3, linux 3, sudo 3', 'openssl: rollout'], halts])
})

t.test('--back holds what that release has changed, until a higher version or --retry', async t => {
  const { one, upload, day, state, back, command } = await open()
  upload('linux')
  one.debian.node = '24.25.0'
  await day()
  back()
  await day()
  t.strictSame([await state(), one.targets.length], [['', 'linux: back, node: back'], 1])
  upload('sudo')
  await day()
  t.strictSame(await state(), ['sudo 3', 'linux: back, node: back'])
  t.match(
    fixesLines(one.report, one.fleet.running, clock).join('\n'),
    '2 fixes wait:',
    'although a later release runs',
  )
  upload('linux')
  await day()
  t.strictSame(await state(), ['linux 4, sudo 3', 'node: back'])
  command('all')
  await day()
  t.strictSame(await state(), ['linux 4, sudo 3, node 24.25.0', ''])
})

t.test('--back during a build keeps that release from the machines', async t => {
  const { one, upload, day, state, back } = await open()
  upload('linux')
  await day()
  upload('sudo')
  await day(step => step === 'rehearse' && back())
  t.equal(one.targets.length, 1)
  await day()
  t.strictSame(await state(), ['sudo 3', 'linux: back'])
})

t.test('--retry after a halt makes a new version, since machines refuse the one that has failed', async t => {
  const { one, upload, day, state, command } = await open({ rehearses: false })
  const bad = upload('linux', { isBroken: true })
  await day()
  await day()
  bad.isBroken = false
  command('all')
  await day()
  t.strictSame([await state(), one.targets.length], [['linux 3', ''], 2])
})

t.test('a new update server does not roll out the release that was stopped', async t => {
  const seen = await open({ rehearses: false })
  seen.upload('linux', { isBroken: true })
  await seen.day()
  await seen.day()
  seen.one.fleet.rollout = undefined
  await seen.day()
  seen.upload('sudo')
  await seen.day()
  t.strictSame([await seen.state(), seen.halts], [['sudo 3', 'linux: rollout'], 1])
})

t.test("the owner's hold gives no alert, and a name that holds nothing does", async t => {
  const { one, upload, day, state, command } = await open()
  command('none', { hold: ['linux', 'sduo'] })
  upload('linux')
  upload('sudo')
  await day()
  upload('linux')
  for (const _ of [1, 2]) await day()
  t.strictSame(
    [
      await state(),
      one.report.warnings.map(({ what }) => what),
      fixesTrouble(one.report, one.fleet.running, clock),
    ],
    [['sudo 3', 'linux: owner'], ['"hold" in cluster.yml names sduo, which the image lacks'], undefined],
  )
  command('none', { hold: undefined })
  await day()
  t.strictSame(await state(), ['linux 4, sudo 3', ''])
})

t.test('a new Orlop that fails is not blamed on a package, and does not come back by itself', async t => {
  const rehearsed = await open()
  rehearsed.one.debian.orlop = 'second'
  rehearsed.command('tested', { files: 'other' })
  rehearsed.one.judge = async () => ({ kind: 'failed', why: 'it does not start' })
  rehearsed.upload('sudo')
  t.strictSame([await rehearsed.day(), await rehearsed.state()], ['failed', ['', '']])
  t.match(rehearsed.one.report.failure.why, 'the rehearsal has stopped the new release')

  const { one, upload, day, state, back, command } = await open()
  one.debian.orlop = 'second'
  command('tested', { files: 'other' })
  upload('linux')
  await day()
  back()
  upload('sudo')
  await day()
  command('none')
  await day()
  t.strictSame([one.targets.length, await state()], [1, ['', '']])
  t.match(one.report.failure.why, /^no fix is released, because \S+ has changed more than packages/)
  command('all')
  await day()
  t.strictSame(await state(), ['linux 3, sudo 3', ''])
})

t.test('a search that breaks off rolls out what has passed, and the next run goes on', async t => {
  const { one, upload, day, state } = await open()
  upload('linux', { isBroken: true })
  upload('sudo')
  let looks = 0
  await day(step => step === 'look' && ++looks === 3 && Promise.reject(new UserError('no mirror')))
  t.strictSame([(await state())[0], one.report.failure.why], ['sudo 3', 'no mirror'])
  await day()
  t.strictSame(await state(), ['sudo 3', 'linux: rehearsal'])
})

t.test('a builder that has lost the newest release holds nothing at an older version', async t => {
  const { one, upload, day, command } = await open()
  upload('linux')
  await day()
  await one.releases.forget(one.targets[0])
  command('none', { hold: ['linux'] })
  await day()
  t.match(
    [one.targets.length, one.report.failure.why],
    [1, /^linux cannot be held, because release \S+ with its version is lost/],
  )
})

t.test('the alert of an overdue fix names a window that is too short', async t => {
  const { one, upload, day } = await open()
  const { running } = one.fleet
  one.order.shortWindow = shortWindowLine('Sun 03:00-03:15', 3)
  upload('sudo')
  await day()
  await day()
  await day()
  one.report = decodeReport(JSON.stringify(one.report))
  t.match(
    fixesTrouble(one.report, running, clock).why,
    /is not installed yet\. The reboot window Sun 03:00-03:15 is too short/,
  )
})

t.test(
  'a release that was taken back is no baseline, though machines still run it when the next one halts',
  async t => {
    const { one, upload, day, state, back } = await open({ rehearses: false })
    upload('linux')
    await day()
    const { running } = one.fleet
    back()
    one.fleet.running = running
    upload('sudo', { isBroken: true })
    await day()
    upload('glibc')
    await day()
    t.strictSame(await state(), ['glibc 3', 'linux: back, sudo: rollout'])
  },
)

t.test(
  'an upload that waits for its window is taken out when Debian withdraws it, or the owner holds it',
  async t => {
    for (const cause of ['withdrawn', 'owner']) {
      const { one, upload, day, state, command } = await open()
      const bad = upload('openssl')
      upload('sudo')
      await one.night()
      if (cause === 'withdrawn') bad.withdrawnAt = clock
      else command('none', { hold: ['openssl'] })
      await day()
      await day()
      t.strictSame(
        [await state(), one.targets.length],
        [['sudo 3', cause === 'owner' ? 'openssl: owner' : ''], 2],
      )
    }
  },
)

t.test('a hold of what the machines run shows in status, and restarts none', async t => {
  const { one, upload, day, back, command } = await open()
  upload('linux')
  await day()
  back()
  command('none', { hold: ['linux', 'sudo'] })
  await day()
  t.equal(one.targets.length, 1)
  t.match(
    fixesLines(one.report, one.fleet.running, clock).join('\n'),
    /^sudo is held at 2 since .*"hold" in cluster.yml/m,
  )
})
