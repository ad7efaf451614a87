import { readFile } from 'node:fs/promises'
import { join } from 'node:path'
import t, { type Test } from 'tap'
import type { Step } from '../../plan/plan.ts'
import { applyPlan } from './apply.ts'
import type { Stage } from './early.ts'
import type { Target } from './machine.ts'

const origin = { path: 'x', line: 1, column: 1 }

function makeMachine(t: Test, active: string[] = []) {
  const module = { idle: { initstate: '' }, banned: { initstate: '' }, disk: { initstate: '', drivers: {} } }
  const root = t.testdir({ proc: { sys: { kernel: { hostname: 'orlop' } } }, sys: { module } })
  const lines: string[] = []
  const run: Target['run'] = async (program, args) => {
    const states = args.slice(1).map(unit => (active.includes(unit) ? 'active\n' : 'inactive\n'))
    if (args[0] === 'is-active') return { status: 3, stdout: states.join(''), stderr: '' }
    if (args[0] === 'list-jobs')
      return { status: 0, stdout: '7 orlop-health.service start running', stderr: '' }
    lines.push([program.replace('/usr/lib/systemd/', ''), ...args].join(' '))
    return { status: args.includes('bad.conf') ? 65 : 0, stdout: '', stderr: 'bad.conf:1: Unknown command\n' }
  }
  const warn = (line: string) => void lines.push(`warning: ${line}`)
  const target: Target = { root, run, chown: false, today: 0, log: () => undefined, warn }
  /** Returns the commands and warnings, in order. */
  const apply = async (
    files: Record<string, string>,
    stage: Stage,
    more: Step[] = [],
    startEnabled = true,
  ) => {
    const steps = Object.entries(files).map(([path, text]): Step => {
      const content = { kind: 'inline', bytes: Buffer.from(text) } as const
      return { kind: 'file', path, content, append: [], overwrite: true, origin }
    })
    lines.length = 0
    const options = { startEnabled, workspace: '/w', stage }
    const { failures } = await applyPlan({ steps: [...steps, ...more] }, options, target)
    return [...lines, ...failures]
  }
  return { root, apply }
}

t.test('early settings act before the units start, and only when they were changed', async t => {
  const { root, apply } = makeMachine(t, ['systemd-timesyncd.service'])
  const files = {
    '/etc/hostname': '# The name.\nfirst\n',
    '/etc/tmpfiles.d/a.conf': '',
    '/etc/sysctl.d/a.conf': '',
    '/etc/sysusers.d/a.conf': '',
    '/run/modules-load.d/a.conf': '',
    '/etc/systemd/timesyncd.conf.d/a.conf': '',
    '/etc/systemd/resolved.conf.d/a.conf': '',
    '/etc/systemd/network/a.link': '',
    '/etc/fstab':
      '#/a /b c\nLABEL=s none swap\n/a /mnt/a-b/ ext4\n/b /mnt/b ext4 noauto\nh:/ /mnt/n nfs4 defaults\n',
  }
  const content = '[Install]\nWantedBy=multi-user.target\n'
  const path = '/etc/systemd/system/timers.target.wants/b.timer'
  const more: Step[] = [
    { kind: 'unit', name: 'a.service', runtime: false, content, dropIns: [], enable: true, origin },
    { kind: 'unit', name: 'off.timer', runtime: false, dropIns: [], mask: true, origin },
    { kind: 'unit', name: 'coreos-cloudinit.service', runtime: false, dropIns: [], mask: true, origin },
    { kind: 'link', path, target: '../b.timer', hard: false, overwrite: false, origin },
  ]
  t.strictSame(await apply(files, 'local', more), [
    'systemctl --no-block stop -- off.timer',
    'systemctl daemon-reload',
    'systemctl restart systemd-timesyncd.service',
    'systemd-modules-load /run/modules-load.d/a.conf',
    'systemd-sysctl',
    'systemd-sysusers',
    'udevadm control --reload',
    'udevadm trigger --action=add --subsystem-match=net',
    'udevadm settle --timeout=30',
    'systemctl start -- dev-disk-by\\x2dlabel-s.swap mnt-a\\x2db.mount',
    'systemctl --no-block start -- mnt-n.mount',
    'systemd-tmpfiles --create --boot -- a.conf',
    'systemctl --no-block start a.service b.timer',
  ])
  t.equal(await readFile(join(root, 'proc/sys/kernel/hostname'), 'utf8'), 'first')
  t.strictSame(await apply(files, 'local', more), [])
  t.strictSame(await apply({ '/etc/motd': '', '/opt/sysctl.d/a.conf': '' }, 'local'), [])
})

t.test('a running service is restarted without waiting for a job that waits for us', async t => {
  const { apply } = makeMachine(t, ['systemd-resolved.service', 'containerd.service'])
  const files = (text: string) => ({
    '/etc/systemd/resolved.conf': text,
    '/etc/containerd/config.toml': text,
  })
  t.strictSame(await apply(files('a'), 'local'), [
    'systemctl --no-block restart systemd-resolved.service containerd.service',
  ])
  t.strictSame(await apply(files('b'), 'network'), [
    'systemctl start orlop-health.service',
    'systemctl restart systemd-resolved.service',
    'systemctl --no-block restart containerd.service',
  ])
  t.strictSame(await apply(files('c'), undefined), ['systemctl restart systemd-resolved.service'])
})

t.test('a setting that cannot act is a warning', async t => {
  const files = {
    '/etc/hostname': 'two words',
    '/etc/modprobe.d/a.conf': 'options idle a=1\nblacklist banned\noptions disk a=1\noptions absent a=1\n',
    '/etc/tmpfiles.d/bad.conf': '',
  }
  t.strictSame(await makeMachine(t).apply(files, 'local'), [
    'warning: /etc/hostname: invalid host name is ignored; use at most 64 letters, digits, - and .',
    'rmmod idle',
    'modprobe idle',
    'rmmod banned',
    'warning: /etc/modprobe.d/a.conf: module disk is loaded already; its setting takes effect at the next boot',
    'systemd-tmpfiles --create --boot -- bad.conf',
    'warning: systemd-tmpfiles --create --boot -- bad.conf: bad.conf:1: Unknown command',
  ])
})

t.test('a cloud-config that masks locksmithd cancels its queued start before the reload', async t => {
  const mask = (name: string): Step => ({
    kind: 'unit',
    name,
    runtime: true,
    dropIns: [],
    mask: true,
    origin,
  })
  t.strictSame(
    await makeMachine(t).apply({}, 'local', [mask('a.service'), mask('locksmithd.service')], false),
    ['systemctl --no-block stop -- locksmithd.service', 'systemctl daemon-reload'],
  )
})
