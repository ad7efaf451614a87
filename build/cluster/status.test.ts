import t from 'tap'
import { fixOf, HOUR_MS, NOW, reportWith } from '../../test/lib/fixes.ts'
import { printed } from '../../test/lib/servers/reports.ts'
import { readLock } from '../deb/host/repository.ts'
import { root } from '../place.ts'
import { loadersOf } from './loaders.ts'
import { newSettings } from './settings.ts'
import { statusLines, statusOf } from './status.ts'
import { readSurvey } from './survey.ts'

const machines = [1, 2, 3].map(at => ({
  name: `core-0${at}`,
  address: `10.0.0.${at}`,
  machineId: `${at}`.repeat(32),
}))
const settings = { ...newSettings('0123456789abcdef'), updateServer: 'core-01', machines }
const holding = (...holders) => ({ node: { value: JSON.stringify({ holders }) } })
const WELL = {
  version: '1.0.0',
  orlop: 'ORLOP_VERSION=0.5.0\nORLOP_COMMIT=0123456789ab\nORLOP_COMMIT_DATE=5\n',
  mesh: { secret: 'a'.repeat(64) },
  etcd: 'active',
  lock: holding(),
  members: {
    members: machines.map(({ address }, at) => ({ ID: `${at}`, peerURLs: [`http://${address}:2380`] })),
  },
  fleet: { machines: machines.map(({ machineId }) => ({ id: machineId })) },
  peers: { members: [], firewall: { closed: false, open: [] } },
  group: { id: 'stable' },
  order: { orlop: {} },
}

/** A machine without a report is down. */
function lines(...reports) {
  const cluster = machines.map((machine, at) =>
    reports[at]
      ? { machine, seen: readSurvey(printed({ ...WELL, ...reports[at] })) }
      : { machine, trouble: 'timed out' },
  )
  return statusLines(statusOf(settings, cluster, [], NOW), NOW)
}

t.test('a roll-out in progress needs nobody', async t => {
  const first = {
    lock: holding('2'.repeat(32)),
    group: { id: 'stable', rollout: { version: '1.0.1', state: 'running' } },
  }
  t.strictSame(lines(first, { agent: { operation: 'UPDATED_NEED_REBOOT', newVersion: '1.0.1' } }, {}), [
    'NAME     ADDRESS   STATE    ETCD    VERSION',
    'core-01  10.0.0.1  healthy  member  1.0.0',
    'core-02  10.0.0.2  healthy  member  1.0.0, restarts into 1.0.1',
    'core-03  10.0.0.3  healthy  member  1.0.0',
    'Orlop 0.5.0 (commit 0123456789ab): all machines',
    'firewall: off',
    'reboot lock: core-02',
    'roll-out of 1.0.1: running',
  ])
})

t.test('a boot loader that Debian has since fixed is named, and needs nobody', async t => {
  const lock = await readLock(root)
  const fixed = { 'grub-efi-amd64-bin': '2.12-9+deb13u10', 'shim-signed': '1.51~1+deb13u1+16.10-2~deb13u1' }
  const packages = lock.packages.map(item => ({ ...item, version: fixed[item.name] ?? item.version }))
  const newestLoaders = loadersOf({ ...lock, packages })
  const having = (grub, shim) => ({
    loaders: `Debian,shim,${shim}\nDebian,grub2,${grub}\nDebian,grub2,${grub}\n`,
  })
  const about = (...reports) => lines(...reports).filter(line => /^(note|problem)/.test(line))
  const [old, newest] = [having('2.12-9+deb13u4', '16.2'), having('2.12-9+deb13u10', '16.10')]
  const rest = 'which updates never replace; see docs/builder.md, "Boot loaders"'
  t.strictSame(about({ ...old, newestLoaders }, having('2.12-9', '16.10'), old), [
    `note: Debian has fixed the boot loader of core-01, core-03 (GRUB 2.12-9+deb13u4 → 2.12-9+deb13u10, shim 16.2 → 16.10), ${rest}`,
    `note: Debian has fixed the boot loader of core-02 (GRUB 2.12-9 → 2.12-9+deb13u10), ${rest}`,
  ])
  t.strictSame(about({ ...newest, newestLoaders }, having('2.14-1', '17'), having('1\x1b[2J', '')), [])
  t.strictSame(about(old, old, old), [], 'before the builder has looked')
})

t.test('each Orlop is named with those who have it', async t => {
  const order = { orlop: { version: '0.6.0', commit: `${'f'.repeat(40)}-modified`, commitDate: 6 } }
  t.strictSame(lines({ order }, { orlop: '' }).slice(4, 7), [
    'Orlop 0.5.0 (commit 0123456789ab): core-01',
    'Orlop from before 0.5.0: core-02',
    'Orlop 0.6.0 (commit ffffffffffff, modified): the builder',
  ])
})

t.test('the builder is not named if its later commits have changed no image', async t => {
  const orlop = { version: '0.5.0', commit: 'f'.repeat(40), commitDate: 6 }
  const about = imageCommit =>
    lines({ order: { orlop: { ...orlop, imageCommit } } }, {}, {}).filter(line => line.startsWith('Orlop'))
  const machines = 'Orlop 0.5.0 (commit 0123456789ab): all machines'
  t.strictSame(about('0123456789ab'.padEnd(40, '0')), [machines])
  for (const other of ['e'.repeat(40), undefined, 7])
    t.strictSame(about(other), [machines, 'Orlop 0.5.0 (commit ffffffffffff): the builder'])
})

t.test(
  'the firewall is shown as each kernel has it, and one that is not as applied needs a person',
  async t => {
    const policy = { format: 1, closed: true, open: ['25'] }
    const having = firewall => ({ policy, peers: { members: [], firewall } })
    const on = having({ closed: true, open: ['25'], refused: [] })
    const about = (...reports) => lines(...reports).filter(line => /^(firewall|problem)/.test(line))
    t.strictSame(about(on, on, on), ['firewall: on, open are SSH, 80, 443, the mesh, 25'])
    t.strictSame(about(on, having(undefined), on), [
      'firewall of core-01, core-03: on, open are SSH, 80, 443, the mesh, 25',
      'firewall of core-02: off',
      'problem: core-02 runs a release from before the firewall, so its ports are open; run `orlop cluster update`',
    ])
    const damaged = having({ closed: true, open: [], failure: 'policy.json: invalid format' })
    t.strictSame(about(having({ closed: false, open: [] }), damaged, { policy, peers: '' }), [
      'firewall of core-01: off',
      'firewall of core-02: on, open are SSH, 80, 443, the mesh',
      'problem: core-03 runs no mesh',
      'problem: core-01 has not loaded its firewall; see `orlop cluster ssh core-01 meshctl status`',
      'problem: the firewall of core-02 has failed: policy.json: invalid format; run `orlop cluster apply`',
    ])
    t.strictSame(about({ peers: { members: [] } }, {}, {}), ['firewall: off'], 'nobody has asked for it')
  },
)

t.test('fixes that wait are listed, and need a person only when they are late', async t => {
  const told = more => ({
    report: { node: { value: JSON.stringify(reportWith({ builder: 'core-01', ...more })) } },
  })
  const release = { version: '1.0.1', madeAt: NOW - HOUR_MS }
  const fixes = [fixOf({ release: '1.0.1', cves: ['CVE-2026-1'], cveCount: 1 })]
  t.strictSame(lines(told({ release, fixes }), { version: '1.0.1' }, {}).slice(7, -1), [
    'The last run of the builder on core-01 ended at 02:00 UTC',
    'Release 1.0.1 was made at 13:00 UTC, and was rehearsed',
    '1 fix waits:',
    '  openssl 3.5.9-1 → 3.5.10-1, names CVE-2026-1 (since 02:00 UTC; release 1.0.1 is missing on 2 of 3 machines)',
  ])
  const problems = first => lines(first, {}, {}).filter(line => line.startsWith('problem: '))
  t.strictSame(problems(told({ fixes })), [])
  t.match(problems(told({ fixes, patienceMs: HOUR_MS })), [/the fix of openssl has waited since 02:00/])
  const failed = { ...told({ failure: { why: 'no mirror', since: NOW } }), failed: 'orlop-builder.service' }
  t.strictSame(problems(failed), ['problem: the nightly run on core-01 has failed: no mirror'])
  t.strictSame(problems({ order: '' }), ['problem: core-01 has no builder; run `orlop cluster apply`'])
})

t.test('each trouble is named once', async t => {
  const down = address => ({ peers: { members: [{ address, state: 'down' }] } })
  const halted = { id: 'stable', rollout: { version: '1.0.1', state: 'halted', why: 'core-02 failed' } }
  const cases = [
    [[down('10.0.0.3'), down('10.0.0.3')], 'core-03 is unreachable: timed out'],
    [[down('10.0.0.2'), {}, {}], 'core-01 does not reach core-02 through the mesh'],
    [[{}, { lock: '' }, {}], 'core-02 has an etcd that does not answer'],
    [
      [{}, { outside: 'yes' }, {}],
      'core-02 runs Docker outside the mesh, where no app starts; see `orlop cluster ssh core-02 meshctl status`',
    ],
    [[{}, {}, { fleet: '' }], 'core-03 is not listed by fleet'],
    [[{ failed: 'a\x1b.service\n' }, {}, {}], 'core-01 has the failed unit a .service'],
    [[{ group: halted }, {}, {}], 'the roll-out of 1.0.1 is halted: core-02 failed'],
    ...[{ version: '1.0.1' }, { agent: { operation: 'UPDATED_NEED_REBOOT', newVersion: '1.0.1' } }].map(
      ahead => [
        [{}, ahead, {}],
        'the machines have different versions, and no roll-out runs; run `orlop cluster update`',
      ],
    ),
    [[{ group: '' }, {}, {}], 'the update server on core-01 does not answer; run `orlop cluster apply`'],
    [
      [{ lock: holding('orlop-cluster@core-02') }, {}, {}],
      'a command has left the reboot lock behind; run `orlop cluster ssh core-01 locksmithctl unlock orlop-cluster@core-02`',
    ],
  ]
  for (const [reports, problem] of cases)
    t.strictSame(
      lines(...reports).filter(line => line.startsWith('problem')),
      [`problem: ${problem}`],
    )
  t.match(lines({ lock: '' }).join('\n'), /reboot lock: unknown.*etcd has no majority/s)
})
