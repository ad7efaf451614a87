// `orlop cluster create` and `add` erase servers, so each of their guards is tried through the command line.

import { once } from 'node:events'
import { readFileSync, rmSync } from 'node:fs'
import { createServer } from 'node:http'
import { join } from 'node:path'
import t from 'tap'
import { UserError } from '#lib/errors.ts'
import { useEnvironment } from '../../../test/lib/environment.ts'
import { dryRun, proveSteps, refuses } from '../../../test/lib/servers/guards.ts'
import { printed } from '../../../test/lib/servers/reports.ts'
import { erasing, failing, Rig } from '../../../test/lib/servers/rig.ts'
import { erased, members } from '../../../test/lib/servers/world.ts'
import { untilOrlop } from './look.ts'
import { found } from './start.ts'

const fresh = await Rig.open(t, 3)
const one = fresh.copy()
await one.must(`create ${erasing(1)}`)
const BUSY = { busy: 'stopping' }
const SERVERS = 'root@203.0.113.1 root@203.0.113.2'

t.test('each step before a disk is erased fails once', async t => {
  const failsOn = /: (?!survey)/
  await proveSteps(t, fresh, 'create', 'create root@203.0.113.1 --firewall', {
    answer: 'erase 1 server',
    failsOn,
  })
  const rig = await proveSteps(t, one, 'add', `add ${erasing(2)}`, { failsOn })
  t.strictSame(erased(rig.world), ['/dev/sda', '/dev/sda', ''])
})

t.test('a server that fails keeps the disks of all', async t => {
  const steps = [
    'making room',
    'sending initrd',
    'loading the kernel',
    'starting Orlop',
    'sending install.zst',
    'checking the installation',
    'asking for names',
    'listening',
    'calling',
    'reading who',
  ]
  const cases = [
    ...steps.map(step => failing(new RegExp(`^core-02: ${step}`))),
    ...[
      ['loading the kernel', ''],
      ['starting Orlop', ''],
      ['asking for names', printed({ names: 'answered', time: '1' })],
      ['asking for names', printed({ time: String(Date.now() / 1000) })],
    ].map(([name, said]) => ({ before: step => (step.startsWith(`core-02: ${name}`) ? said : undefined) })),
  ]
  for (const typing of cases) {
    const rig = fresh.copy()
    t.match((await rig.type(`create ${erasing(1, 2)}`, typing)).error, /no disk was erased/)
    t.strictSame(erased(rig.world), ['', '', ''])
  }
})

t.test('a server that comes up as another machine is not erased', async t => {
  for (const [from, to] of [
    ['0123456789abcdef', 'fedcba9876543210'],
    ['core-01', 'core-09'],
  ]) {
    const rig = fresh.copy()
    const before = step => {
      const { seed } = rig.world.at(1)
      if (step.endsWith('starting Orlop'))
        seed.set('/etc/orlop/cluster.json', seed.get('/etc/orlop/cluster.json').replace(from, to))
    }
    t.match((await rig.type(`create ${erasing(1)}`, { before })).error, /has not come up from memory/)
    t.strictSame(erased(rig.world), ['', '', ''])
  }
})

t.test('erasing takes the phrase, or --erase for each server', async t => {
  for (const flags of [
    '',
    '--yes',
    '--erase 203.0.113.1',
    '--erase 203.0.113.1 --erase 203.0.113.22',
    '--yes --erase all',
  ])
    await refuses(t, fresh, `create ${SERVERS} ${flags}`, /no terminal to ask at.*--erase 203.0.113.2$/)
  for (const answer of ['', 'yes', 'erase 1 server'])
    await refuses(t, fresh, `create ${SERVERS} --yes`, /^nothing was changed$/, { answer })
  await refuses(t, one, 'add root@203.0.113.2 --yes', /no terminal to ask at/)
})

t.test('a dry run does not even make the folder', async t => {
  const rig = fresh.copy()
  rmSync(join(rig.top, 'cluster'), { recursive: true })
  t.match(
    (await dryRun(t, rig, `create ${erasing(1, 2)}`)).join('\n'),
    /core-01.*ERASES sda.*core-02.*ERASES sda/s,
  )
  await dryRun(t, one, 'iso')
  await refuses(
    t,
    one,
    `create ${erasing(2)} --deploy compose.yaml -- --dry-run`,
    /--dry-run stands after --/,
  )
  await refuses(t, rig, 'apply --yes', /cluster.yml is missing/)
})

t.test('--dns erases nothing without a token that the provider takes', async t => {
  const line = `create ${erasing(1)} --dns hetzner`
  const api = createServer((_, response) => response.writeHead(401).end('{"error":{"code":"unauthorized"}}'))
  await once(api.listen(0, '127.0.0.1'), 'listening')
  t.teardown(() => api.close())
  useEnvironment(t, { HCLOUD_TOKEN: '', HCLOUD_ENDPOINT: `http://127.0.0.1:${api.address().port}` })
  await refuses(t, fresh.copy(), line, /--dns: HCLOUD_TOKEN is not set/)
  process.env.HCLOUD_TOKEN = 'k'.repeat(64)
  await refuses(
    t,
    fresh.copy(),
    line,
    /--dns: cannot list the zones: Hetzner answered 401.*use a Read & Write token/,
  )
})

t.test('--disk chooses what is erased', async t => {
  const rig = fresh.copy()
  await rig.must(`create ${erasing(1)} --disk core-01=sdb,sda --boots-from-disk core-01`)
  t.strictSame(erased(rig.world), ['/dev/sdb /dev/sda', '', ''])
})

t.test('a plan that erases nothing more asks only a terminal', async t => {
  const rig = one.copy()
  await rig.type(`add ${erasing(2)}`, failing(/core-02: setting up etcd/))
  await refuses(t, rig, 'add root@203.0.113.2', /^nothing was changed$/, { answer: 'no' })
  await rig.copy().must('add root@203.0.113.2 --yes', { answer: 'no' })
  await rig.must('add root@203.0.113.2')
  t.strictSame(erased(rig.world), ['/dev/sda', '/dev/sda', ''])
})

t.test('add needs a sound cluster, and a folder that has seen its last change', async t => {
  const add = `add ${erasing(2)}`
  const down = one.copy()
  down.world.at(1).isDead = true
  await refuses(t, down, add, /no majority.*serves the releases, and is unreachable/s)
  const typo = one.copy()
  typo.edit('cluster.yml', 'ingress', 'ingres')
  await refuses(t, typo, add, /there is no extension 'ingres'/)
  await refuses(t, one, `${add} --variant metal`, /--variant is for a new cluster/)
  await refuses(t, one, `${add} root@203.0.113.2`, /twice|same/)
  const colleague = one.copy()
  colleague.edit('cluster.yml', '03:00', '02:00')
  await colleague.must('apply --yes')
  const rig = one.copy()
  const before = step => {
    if (step.includes('holding the reboot lock')) rig.world.at(1).files = colleague.world.at(1).files
  }
  await refuses(t, rig, add, /has not seen that/, { before })
  await refuses(t, rig, `${add} --dry-run`, /has not seen that/)
})

t.test('no server is touched without its release, or without a key that lets the user in', async t => {
  const rig = one.copy()
  rig.world.at(1).version = '2026.101.7'
  t.match(
    (await rig.type(`add ${erasing(2)}`)).error,
    /neither this computer nor the cluster has release 2026.101.7/,
  )
  t.equal(rig.world.at(2).state, 'old')
  const keyless = fresh.copy()
  keyless.world.at(1).reports = { logins: '' }
  await refuses(t, keyless, `create ${erasing(1)}`, /the servers list none of your SSH keys/)
})

t.test(
  'a learner may copy for as long as its data grows, and a machine that is not ready never votes',
  async t => {
    const add = `add ${erasing(2, 3)}`
    const slow = size => {
      let left = 30
      return {
        before: step =>
          /promote/.test(step) && left-- > 0
            ? 'not in sync'
            : /measuring/.test(step)
              ? size(left)
              : undefined,
      }
    }
    const rig = one.copy()
    await rig.must(add, slow(String))
    t.strictSame(members(rig.world), ['1', '2', '3'])
    t.match(
      (
        await one.copy().type(
          add,
          slow(() => '1'),
        )
      ).error,
      /members do not change: promoting core-02: not in sync/,
    )
    const unready = one.copy()
    const before = step => (step.startsWith('core-03: waiting for its services') ? 'mesh.service' : undefined)
    t.match((await unready.type(add, { before })).error, /core-03: mesh.service is not ready/)
    t.strictSame(members(unready.world), ['1'])
  },
)

t.test("add leaves the user's files as they are", async t => {
  const rig = one.copy()
  rig.edit('authorized_keys', /^/, '# The team.\n')
  const read = () => readFileSync(join(rig.top, 'cluster/authorized_keys'), 'utf8')
  const before = read()
  await rig.must(`add ${erasing(2)}`)
  t.equal(read(), before)
})

t.test('the way back is armed as asked, and is put off while a server waits in memory', async t => {
  const rig = fresh.copy()
  const timers = t.capture(globalThis, 'setInterval', () => undefined)
  const before = step => {
    if (!step.endsWith('checking the installation')) return undefined
    const [putOff, periodMs] = timers()[0].args
    t.equal(periodMs, 120_000)
    putOff()
    throw new UserError('it has failed')
  }
  const { steps } = await rig.type(`create ${erasing(1)} --way-back 8`, { before })
  t.match(steps.join(), 'postponing the return')
  t.match([...rig.world.at(1).files.values()].join(), /OnActiveSec=8min/)
  const again = await rig.type(`create ${erasing(1)}`, failing(/sending install/))
  t.match(
    again.steps.join(),
    /look,.*postponing the return.*sending install/,
    'also when the command is typed again',
  )
})

t.test(
  'a server that is still installing is waited for, and one without a machine id is not recorded',
  async t => {
    const rig = fresh.copy()
    let looks = 0
    const before = step => {
      if (step.endsWith(': look')) rig.world.at(1).reports = ++looks < 30 ? BUSY : {}
      else if (looks < 30) throw new UserError(`${step} has come too early`)
    }
    await rig.must(`create ${erasing(1)}`, { before })
    const blank = fresh.copy()
    Object.defineProperty(blank.world.at(1), 'machineId', { value: '' })
    t.match((await blank.type(`create ${erasing(1)}`)).error, /core-01 has no machine id/)
  },
)

t.test('a member whose add was cut off keeps its place in etcd', async t => {
  const rig = one.copy()
  await rig.must(`add ${erasing(2, 3)}`)
  rig.world.at(2).isUnfinished = true
  rig.world.at(2).files.delete('/var/lib/orlop/cluster/applied.json')
  t.notMatch((await rig.must(`add ${erasing(2, 3)}`)).steps.join(), 'setting up etcd')
})

t.test('the boot from before a restart does not count, and an applied folder founds no etcd', async t => {
  const { world } = one.copy()
  const session = await world.session()
  let now = 0
  t.capture(performance, 'now', () => (now += 60_000))
  const wanted = { before: world.at(1).look(), isOnDisk: true, limitMs: 0, advice: '' }
  await t.rejects(untilOrlop(session, session.folder.settings.machines[0], wanted), /has not come up/)
  world
    .at(1)
    .restart('disk', new Map([...world.at(1).files].filter(([path]) => path.endsWith('cluster.json'))))
  await t.rejects(found(session), /no majority/)
  t.notOk(world.at(1).files.has('/etc/default/etcd'))
})
