// Tests the shell scripts that judge a boot, with a folder as the machine's root and a scripted systemctl.

import { spawnSync } from 'node:child_process'
import { existsSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import t, { type Test } from 'tap'

const SCRIPTS = fileURLToPath(new URL('../../image/overlay/usr/lib/orlop', import.meta.url))

/** Answers `systemctl is-active` for units that the folder's file `inactive` does not name, and notes other verbs. */
const SYSTEMCTL = `#!/bin/sh
[ "$1" = is-active ] || { echo "$@" >> "$ORLOP_HEALTH_ROOT/systemctl"; exit 0; }
shift; [ "$1" = --quiet ] && { quiet=1; shift; }
status=3
for unit in "$@"; do
  if grep -qx "$unit" "$ORLOP_HEALTH_ROOT/inactive"; then state=failed; else state=active status=0; fi
  [ -n "$quiet" ] || echo $state
done
exit $status
`

/** A unit's log, with characters that need escaping in JSON. */
const JOURNALCTL = `#!/bin/sh
printf 'log of %s\\n\\t"a\\\\b"\\001\\n' "$2"
`

function machine(t: Test, cmdline = 'quiet orlop.slot=b') {
  const folder = t.testdir({
    bin: { systemctl: SYSTEMCTL, sync: '#!/bin/sh\n', journalctl: JOURNALCTL },
    dev: { console: '', tty0: '' },
    sys: { class: { tty: { console: { active: 'tty0 ttyS0\n' } } } },
    etc: { orlop: { 'health.d': {} } },
    proc: { cmdline: `${cmdline}\n` },
    home: {},
    root: {},
    var: {},
    inactive: '',
    run: { containerd: { 'containerd.sock': '' } },
    usr: {
      lib: {
        'os-release': 'NAME=Orlop\nVERSION_ID="1.5.0"\n',
        systemd: { system: { 'docker.socket': '' } },
      },
    },
  })
  for (const name of ['systemctl', 'sync', 'journalctl']) chmod(join(folder, 'bin', name))
  const text = (path: string) => readFileSync(join(folder, path), 'utf8')
  return {
    folder,
    text,
    write: (path: string, content: string) => writeFileSync(join(folder, path), content),
    check: (name: string, script: string) => {
      writeFileSync(join(folder, 'etc/orlop/health.d', name), script)
      chmod(join(folder, 'etc/orlop/health.d', name))
    },
    run: (script: string, args: string[] = []) =>
      spawnSync('bash', [join(SCRIPTS, script), ...args], {
        encoding: 'utf8',
        env: { PATH: `${join(folder, 'bin')}:${process.env.PATH}`, ORLOP_HEALTH_ROOT: folder },
      }),
  }
}

function chmod(path: string): void {
  spawnSync('chmod', ['755', path])
}

t.test('a member of a mesh needs its firewall', async t => {
  const vm = machine(t)
  vm.write('etc/orlop/mesh.json', '{}')
  t.equal(vm.run('health').status, 0)
  vm.write('inactive', 'mesh-guard.service\n')
  t.equal(vm.run('health').stdout, 'unhealthy: mesh-guard.service is failed\n')
})

t.test('a healthy machine', async t => {
  const vm = machine(t)
  vm.check('50-good', '#!/bin/sh\nexit 0\n')
  writeFileSync(join(vm.folder, 'etc/orlop/health.d/notes.txt'), 'no check: it can not be executed')
  t.match(vm.run('health'), { status: 0, stdout: '', stderr: '' })
  t.notOk(existsSync(join(vm.folder, 'run/orlop/unhealthy')))
  for (const folder of ['etc', 'var', 'home', 'root'])
    t.notOk(existsSync(join(vm.folder, folder, '.orlop-health')), 'no probe stays behind')
})

t.test('containerd is checked unless its first client is to start it', async t => {
  const vm = machine(t)
  const answers = wanted =>
    SYSTEMCTL.replace(
      'status=3',
      `status=3\n[ "$1" != orlop-containerd-wanted.service ] || { echo ${wanted}; exit 3; }`,
    )
  vm.write('inactive', 'containerd.service\n')
  for (const [wanted, status] of Object.entries({ inactive: 0, active: 1, failed: 1 })) {
    vm.write('bin/systemctl', answers(wanted))
    t.equal(vm.run('health').status, status, wanted)
  }
})

t.test('each fault is named', async t => {
  const faults: [string, (vm: ReturnType<typeof machine>) => void, string | RegExp][] = [
    ['containerd', vm => vm.write('inactive', 'containerd.service\n'), 'containerd.service is failed\n'],
    ['docker', vm => vm.write('inactive', 'docker.socket\n'), 'docker.socket is failed\n'],
    [
      'everything',
      vm =>
        vm.write('inactive', 'dbus.service\nsystemd-networkd.service\ncontainerd.service\ndocker.socket\n'),
      'dbus.service is failed\n',
    ],
    ['ssh', vm => vm.write('inactive', 'ssh.service\nssh.socket\n'), /neither ssh.service nor ssh.socket/],
    ['no answer', vm => vm.write('bin/systemctl', '#!/bin/sh\nexit 1\n'), 'dbus.service is unknown\n'],
    ['no socket', vm => rmSync(join(vm.folder, 'run/containerd/containerd.sock')), /no socket/],
    ['no /var', vm => rmSync(join(vm.folder, 'var'), { recursive: true }), '/var can not be written\n'],
    ['a check', vm => vm.check('50-bad', '#!/bin/sh\nexit 4\n'), /health\.d\/50-bad exited with status 4\n/],
  ]
  for (const [name, damage, reason] of faults) {
    const vm = machine(t)
    damage(vm)
    t.equal(vm.run('health').status, 1, name)
    t.match(vm.text('run/orlop/unhealthy'), reason, name)
  }
  const vm = machine(t)
  vm.write('inactive', 'ssh.service\n')
  t.equal(vm.run('health').status, 0, 'ssh by its socket will do')
})

t.test('a check that hangs is named when its time is over', async t => {
  const vm = machine(t)
  // As systemd does, which sends the signal to all processes of the unit.
  vm.check('50-slow', '#!/bin/sh\nkill -TERM $PPID\nexit 143\n')
  t.equal(vm.run('health').status, 1)
  t.match(vm.text('run/orlop/unhealthy'), /health\.d\/50-slow did not end in time\n/)
})

t.test('an unhealthy boot restarts', async t => {
  const vm = machine(t)
  vm.check('50-bad', '#!/bin/sh\nexit 4\n')
  vm.run('health')
  t.equal(vm.run('boot-failed', ['no reason']).status, 0)
  t.match(vm.text('dev/console'), /^\r\nORLOP: boot failed slot=b reason=.*50-bad exited with status 4\r\n$/)
  t.match(vm.text('dev/tty0'), /^ORLOP: boot failed slot=b reason=.*50-bad exited with status 4\n$/)
  t.equal(vm.text('systemctl'), '--force reboot\n')
})

t.test('why a boot was given up outlives it', async t => {
  const vm = machine(t)
  vm.check('50-bad', '#!/bin/sh\nexit 4\n')
  vm.run('health')
  vm.run('boot-failed')
  vm.write('run/orlop/unhealthy', 'containerd.service is failed\n')
  vm.run('boot-failed')
  const path = 'var/lib/update_engine/boots.jsonl'
  const lines = vm
    .text(path)
    .trimEnd()
    .split('\n')
    .map(line => JSON.parse(line))
  const log = (unit: string) => `log of --unit=${unit}\n "a\\b" `
  t.match(lines, [
    { slot: 'b', version: '1.5.0', reason: /50-bad exited with status 4/, log: log('orlop-health.service') },
    { slot: 'b', version: '1.5.0', reason: 'containerd.service is failed', log: log('containerd.service') },
  ])
  t.notOk(Number.isNaN(Date.parse(lines[0].at)))
  vm.write(path, `${'x'.repeat(70_000)}\n`)
  vm.run('boot-failed')
  t.ok(vm.text(path).length < 40_000, 'the oldest lines go')
  vm.write('run/orlop/state-lost', '')
  const before = vm.text(path)
  vm.run('boot-failed')
  t.equal(vm.text(path), before, 'not where it would not last')
})

t.test('a slot that cannot do what the last one did is given up at once, and in order', async t => {
  for (const [verdict, isUnsure] of [
    ['certain', undefined],
    ['unsure', true],
  ]) {
    const vm = machine(t)
    spawnSync('mkdir', ['-p', 'run/orlop/extensions', 'var/lib/orlop/extensions'], { cwd: vm.folder })
    vm.write('bin/slotctl', '#!/bin/sh\necho "$@" >> "$ORLOP_HEALTH_ROOT/systemctl"\n')
    chmod(join(vm.folder, 'bin/slotctl'))
    vm.write('run/orlop/trial', `${verdict}\n`)
    vm.write('run/orlop/unhealthy', 'the mesh reaches no other machine\n')
    vm.run('boot-failed')
    t.equal(vm.text('systemctl'), 'mark-bad b\nreboot\n')
    const line = JSON.parse(vm.text('var/lib/update_engine/boots.jsonl'))
    t.strictSame([line.reason, line.isUnsure], ['the mesh reaches no other machine', isUnsure])
    t.notOk(
      existsSync(join(vm.folder, 'var/lib/orlop/extensions/suspect')),
      'its next try keeps the extensions',
    )
  }
})

t.test('extensions are suspected only after two unhealthy boots in a row', async t => {
  const vm = machine(t)
  spawnSync('mkdir', ['-p', 'run/orlop/extensions', 'var/lib/orlop/extensions'], { cwd: vm.folder })
  const isSuspected = () => existsSync(join(vm.folder, 'var/lib/orlop/extensions/suspect'))
  const unit = new URL('../../image/overlay/usr/lib/systemd/system/orlop-mark-good.service', import.meta.url)
  const forgotten = /rm -f (.*)/.exec(readFileSync(unit, 'utf8'))![1]!.split(' ')
  vm.run('boot-failed', ['containerd.service is activating'])
  t.notOk(isSuspected())
  spawnSync('rm', ['-f', ...forgotten.map(path => join(vm.folder, path))])
  vm.run('boot-failed', ['containerd.service is activating'])
  t.notOk(isSuspected(), 'a healthy boot came between')
  vm.run('boot-failed', ['containerd.service is failed'])
  t.match(vm.text('var/lib/orlop/extensions/suspect'), / containerd.service is failed\n$/)
})

t.test('without a finding the given reason is told', async t => {
  const vm = machine(t, 'orlop.slot=a')
  vm.run('boot-failed', ['not found healthy within the deadline'])
  t.match(vm.text('dev/console'), 'slot=a reason=not found healthy within the deadline\r\n')
  vm.write('dev/console', '')
  vm.run('boot-failed')
  t.match(vm.text('dev/console'), 'reason=orlop-health.service or orlop-mark-good.service failed\r\n')
})

t.test('where a restart does not help, the machine stays up, loud', async t => {
  for (const cmdline of ['orlop.slot=a orlop.tries=0 orlop.lastresort=1', 'quiet', 'orlop.slot=x']) {
    const vm = machine(t, cmdline)
    t.match(vm.run('boot-failed', ['why']), { status: 0, stdout: /^staying up/ })
    t.match(vm.text('dev/console'), /boot failed slot=\w+ reason=why/)
    t.notOk(existsSync(join(vm.folder, 'systemctl')), cmdline)
  }
})

t.test('a boot found healthy can not fail, and who asked for a shell keeps it', async t => {
  for (const cmdline of ['orlop.slot=a emergency', 'orlop.slot=a systemd.unit=rescue.target'])
    silentIn(t, machine(t, cmdline))
  const vm = machine(t)
  spawnSync('mkdir', ['-p', join(vm.folder, 'run/orlop')])
  vm.write('run/orlop/boot-complete', '')
  silentIn(t, vm)
})

function silentIn(t: Test, vm: ReturnType<typeof machine>): void {
  t.equal(vm.run('boot-failed', ['why']).status, 0)
  t.equal(vm.text('dev/console'), '')
  t.notOk(existsSync(join(vm.folder, 'systemctl')))
}
