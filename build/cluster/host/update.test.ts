// `orlop cluster update` signs, deletes releases and restarts machines, so each of its guards is tried through the command line.

import { readdirSync, readFileSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { reportWith } from '../../../test/lib/fixes.ts'
import { changesIn, dryRun, proveSteps, refuses } from '../../../test/lib/servers/guards.ts'
import { failing, Rig } from '../../../test/lib/servers/rig.ts'
import { readContents } from '../../refresh/host/contents.ts'
import { Keyring } from '../../release/host/keyring.ts'
import { Unreachable } from './shell.ts'

const release = number => `2026.101.${number}`
const versions = rig => [1, 2].map(number => rig.world.at(number).version)
const saying = (pattern, text) => ({ before: step => (pattern.test(step) ? text : undefined) })
const fix = rig => rig.debian.upload('sudo', 0, false)
const rollOuts = ({ steps }) => steps.filter(step => /asking the update server \(/.test(step))

const there = await Rig.created(t, 2)
const first = await Rig.created(t, 2, '--builder here')
/** It has three releases, and runs the newest. A fix waits. */
const here = first.copy()
for (let count = 0; count < 2; count++) {
  fix(here)
  await here.must('update --now')
}
fix(here)

t.test('each step before a signature, a deletion or a restart fails once', async t => {
  const rig = await proveSteps(t, here, 'update-here', 'update --now', {
    answer: 'yes',
    failsOn: /: (?!survey|listing|asking the update server$)/,
  })
  const kept = [1, 2, 3].map(release)
  t.strictSame([rig.served(1), versions(rig)], [{ has: kept, offers: kept }, [release(3), release(3)]])
  await proveSteps(t, here, 'update-back', 'update --back')
  await proveSteps(t, there, 'update-builder', 'update --no-rehearsal')
})

t.test('a dry run shows the plan', async t => {
  t.strictSame(await dryRun(t, here, 'update --back --now'), [
    'core-01, core-02: 2026.101.2',
    'The machines GO BACK to 2026.101.1.',
    'Machines that need it RESTART NOW, one at a time. Apps with data on one are down meanwhile.',
  ])
  const rig = here.copy()
  await rig.must('update --back')
  t.match(
    (await dryRun(t, rig, 'update --no-rehearsal')).join('\n'),
    /WITHOUT A REHEARSAL.*ENDS THE ROLL-BACK to 2026.101.1.*from 03:00 to 06:00 UTC/s,
  )
})

t.test('only a terminal is asked, and --yes answers', async t => {
  for (const flags of ['', '--back', '--now'])
    for (const answer of ['', 'no'])
      await refuses(t, here, `update ${flags}`, /^nothing was changed$/, { answer })
  t.equal(rollOuts(await here.copy().must('update --back --yes', { answer: 'no' })).length, 1)
  t.equal(
    rollOuts(await here.copy().must('update --back --json')).length,
    1,
    "another action's flag does no harm",
  )
})

t.test('without --now no machine restarts', async t => {
  const rig = here.copy()
  await rig.must('update')
  t.strictSame([versions(rig), rig.updates.rollout], [[release(2), release(2)], { version: release(3) }])
  t.strictSame(rollOuts(await rig.must('update')), [], 'typed again, it starts no roll-out')
})

t.test('--back goes back once, to the release that the plan has named', async t => {
  await refuses(t, first, 'update --back', /there is no release before this one/)
  let rig = here.copy()
  rig.updates.rollout = { version: release(2), before: release(0) }
  await rig.must('update --back')
  t.strictSame(rollOuts(await rig.must('update --back')), [])
  t.strictSame(
    [rig.updates.rollout, rig.served(1).has],
    [{ version: release(0), isBack: true }, [0, 1, 2].map(release)],
  )
  rig = here.copy()
  const before = step => {
    if (step.includes('holding the reboot lock')) rig.updates.rollout = { version: release(1) }
  }
  const typed = await rig.type('update --back', { before })
  t.match(typed.error, /the roll-out has changed/)
  t.strictSame(rollOuts(typed), [])
  const { steps } = await there
    .copy()
    .type('update --back', saying(/update server$/, '{"rollout":{"version":"2.0.0","before":"1.0.0"}}'))
  t.notMatch(steps.join('\n'), /builder/, 'the builder is left alone')
})

t.test('a release that fails its rehearsal is offered nowhere, and is deleted', async t => {
  const rig = here.copy()
  const typed = await rig.type('update', failing(/rehearse 2026.101.2 2026.101.3/))
  t.strictSame([typed.error, rollOuts(typed), rig.served(1)], ['it has failed', [], here.served(1)])
  t.strictSame(readdirSync(join(rig.top, 'releases/release/amd64')).sort(), [0, 1, 2].map(release))
  await rig.must('update --no-rehearsal', failing(/rehearse/))
  t.equal(rig.updates.rollout.version, release(3))
})

t.test('a release stays while a machine runs it, or may', async t => {
  for (const change of [{ version: release(0) }, { isDead: true }]) {
    const rig = here.copy()
    Object.assign(rig.world.at(2), change)
    await rig.must('update')
    t.strictSame(rig.served(1).has, [0, 1, 2, 3].map(release), JSON.stringify(change))
  }
})

t.test("a computer without the releases fetches them, and one with others takes the cluster's", async t => {
  const rig = here.copy()
  rmSync(join(rig.top, 'releases'), { recursive: true })
  await rig.must('update')
  t.strictSame(rig.served(1).offers, [1, 2, 3].map(release))
  // Both have made a release 2026.101.1, and the colleague's has reached the server.
  const own = first.copy()
  own.debian.upload('linux', 0, false)
  await own.type('update', failing(/sending files/))
  own.updates = structuredClone(here.updates)
  const image = () => own.updates.folders['203.0.113.1'].get(`release/amd64/${release(1)}/root.img`)
  const theirs = Buffer.from(image())
  const { steps } = await own.must('update --back')
  t.strictSame([steps.filter(step => step.endsWith('sending files')), theirs.equals(image())], [[], true])
  t.ok(theirs.equals(readFileSync(join(own.top, `releases/release/amd64/${release(1)}/root.img`))))
})

t.test('--now stops at the first machine that does not take the release, or does not keep it', async t => {
  const restarts = ({ steps }) => [...new Set(steps.filter(step => step.endsWith('restarting')))]
  let rig = here.copy()
  let typed = await rig.type('update --now', saying(/installing the update/, `NEW_VERSION=${release(30)}\n`))
  t.match(typed.error, /core-02 has not taken 2026.101.3/)
  t.strictSame(restarts(typed), [])
  const cases = [
    [/core-02 has rolled back to 2026.101.2/, ({ world }) => world.at(2).boots++],
    [/core-02 is not healthy.*timed out/, ({ world }) => Object.assign(world.at(2), { isDead: true })],
    [
      /core-02 is not healthy.*keeps the reboot lock/,
      ({ world }) =>
        world.lock.push(world.at(2).machineId) &&
        Object.assign(world.at(2), { boots: 9, version: release(3) }),
    ],
    [
      /core-02 is not healthy/,
      ({ world }) => Object.assign(world.at(2), { boots: 9, version: release(3), isEtcdRunning: false }),
    ],
    [/core-02 is not healthy/, () => {}],
  ]
  for (const [message, act] of cases) {
    rig = here.copy()
    typed = await rig.type('update --now', {
      before(step) {
        if (step !== 'core-02: restarting') return undefined
        act(rig)
        return ''
      },
    })
    t.match(typed.error, message)
    t.strictSame(restarts(typed), ['core-02: restarting'])
  }
})

t.test('--now waits for a drain that goes on, and restarts no machine that has the release', async t => {
  const rig = here.copy()
  let left = 100
  await rig.must('update --now', {
    before: step => (step === 'core-02: restarting' && left-- > 0 ? `${left} units are left` : undefined),
  })
  t.strictSame(versions(rig), [release(3), release(3)])
  const shaky = here.copy()
  let surveys = 0
  await shaky.must('update --back --now', {
    before(step) {
      if (step === 'core-02: survey' && ++surveys === 3) throw new Unreachable('core-02', 'Broken pipe')
    },
  })
  t.strictSame(versions(shaky), [release(1), release(1)], 'a look that fails is not taken for a restart')
  const early = here.copy()
  const before = step => {
    if (step === 'core-02: restarting') early.world.at(1).version = release(3)
  }
  t.notMatch((await early.must('update --now', { before })).steps.join('\n'), 'core-01: restarting')
})

t.test('nothing is rolled out unless the builder reports that this very run has ended well', async t => {
  const answer = report => JSON.stringify({ node: { value: JSON.stringify(reportWith(report)) } })
  const rig = there.copy()
  const stamp = () =>
    JSON.parse(rig.world.at(1).files.get('/var/lib/orlop-builder/cluster/builder.json')).stamp
  rig.updates.rollout = { version: '1.0.0' }
  for (const [said, message] of [
    [() => '', /the builder has not run/],
    [() => answer({ memory: { stamp: 'older' } }), /the builder has not run/],
    [
      () => answer({ memory: { stamp: stamp() }, failure: { why: 'no space', since: 0 } }),
      /core-01: no space/,
    ],
  ]) {
    const typed = await rig.type('update', {
      before: step => (step.endsWith('running the builder') ? said() : undefined),
    })
    t.match(typed.error, message)
    t.strictSame(rollOuts(typed), [])
  }
  for (const said of ['{"error":"no such release"}', 'Bad gateway'])
    t.match(
      (await here.copy().type('update --back --now', saying(/server \(back/, said))).error,
      /the update server refuses/,
    )
})

t.test('it refuses a folder that is wrong, old or not applied', async t => {
  const edited = (from, to, rig = there.copy()) => {
    rig.edit('cluster.yml', from, to)
    return rig
  }
  await refuses(
    t,
    edited('ingress', 'ingres'),
    'update',
    /there is no extension 'ingres'; did you mean 'ingress'/,
  )
  await refuses(t, edited('variant: default', 'variant: metall'), 'update', /did you mean 'metal'/)
  await edited('ingress', 'ingres', here.copy()).must('update --back')
  await refuses(t, edited('builder: cluster', 'builder: here'), 'update', /has removed or moved the builder/)
  await refuses(
    t,
    edited('update-server: core-01', 'update-server: core-02'),
    'update',
    /has removed or moved the builder/,
  )
  await refuses(t, there, 'update --builder here', /says "builder: cluster"/)
  await refuses(t, there, 'update --locked', /--locked is for a cluster with "builder: here"/)
  const colleague = edited('03:00', '02:00')
  await colleague.must('apply --yes')
  const rig = there.copy()
  const before = step => {
    if (step.includes('holding the reboot lock')) rig.world.at(1).files = colleague.world.at(1).files
  }
  await refuses(t, rig, 'update', /has not seen that/, { before })
  await refuses(t, rig, 'update --dry-run', /has not seen that/)
})

t.test('it needs the update server, the keys and the reboot lock', async t => {
  const rig = here.copy()
  rig.world.at(1).isDead = true
  await refuses(t, rig, 'update', /core-01 serves the releases, and is unreachable/)
  const keyless = here.copy()
  rmSync(join(keyless.top, 'keys/development/private'), { recursive: true })
  await refuses(t, keyless, 'update', /lacks the cluster's signing keys/)
  const { error, steps } = await here.copy().type('update', saying(/holding the reboot lock/, ''))
  t.strictSame(
    [error, changesIn(steps)],
    ['core-01 has let go of the reboot lock; type the command again', []],
  )
})

t.test(
  'a new release is above what any machine runs, and one that is offered is not rehearsed again',
  async t => {
    const rig = here.copy()
    rig.world.at(2).version = release(7)
    await rig.must('update')
    t.equal(rig.updates.rollout.version, release(8))
    await rig.must('update', failing(/rehearse/))
  },
)

t.test(
  'without a builder, "hold" keeps the version that the machines run, not that of the newest release',
  async t => {
    const holding = async (...lines) => {
      const rig = first.copy()
      rig.debian.upload('linux', 0, true)
      for (const line of lines) await rig.must(line)
      fix(rig)
      rig.edit('cluster.yml', 'window:', 'hold: [linux]\nwindow:')
      await rig.must('update --now')
      const keyring = await Keyring.read(join(rig.top, 'cluster/keys'))
      const contents = await readContents(join(rig.top, 'releases'), versions(rig)[0], keyring)
      const newer = rig.debian.uploadsIn(contents).filter(({ version }) => version > 2)
      t.strictSame(
        newer.map(({ source }) => source),
        ['sudo'],
        lines.join(', '),
      )
      return rig
    }
    await holding('update')
    await holding('update --now', 'update --back')
    const rig = await holding('update --now', 'update --back --now')
    t.notMatch((await rig.must('update')).printed.join('\n'), 'up to date')
    await refuses(t, rig, 'update --locked', /cannot obey "hold"/)
    rig.world.at(2).version = release(7)
    const typed = await rig.type('update')
    t.match(typed.error, /"hold" cannot keep the packages of release 2026.101.7/)
    t.strictSame(rollOuts(typed), [], 'no other release stands in for one that is lost')
  },
)

t.test('--locked and --quick reach the build', async t => {
  const rig = first.copy()
  const jobs = []
  const { builder } = rig.debian
  rig.debian.builder = job => jobs.push([job.packages.isLocked, job.isQuick]) && builder(job)
  for (const flag of ['--locked', '--quick']) await rig.must(`update ${flag}`)
  t.strictSame(jobs, [
    [true, false],
    [false, true],
  ])
})

t.test(
  'a file that the server lists is fetched only into the folder of releases, and only with its release',
  async t => {
    const rig = first.copy()
    const files = rig.updates.folders['203.0.113.1']
    for (const path of ['../cluster/authorized_keys', `release/amd64/${release(5)}/root.img`])
      files.set(path, Buffer.from('x'))
    t.notMatch((await rig.must('update')).steps.join(), 'fetching')
  },
)

t.test("an update server that has lost its releases gets this computer's again", async t => {
  const rig = here.copy()
  rig.updates.folders['203.0.113.1'].clear()
  await rig.must('update --back')
  t.strictSame(rig.served(1), here.served(1))
})
