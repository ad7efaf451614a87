// Tests the script that shows a program's errors on the screen, with a folder as the machine's root.

import { spawnSync } from 'node:child_process'
import { existsSync, readFileSync, rmSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import t from 'tap'

const SCRIPT = fileURLToPath(new URL('../../image/overlay/usr/lib/orlop/on-screen', import.meta.url))

function machine(t, consoles = 'tty0 ttyS0') {
  const folder = t.testdir({
    dev: { tty0: '' },
    sys: { class: { tty: { console: { active: `${consoles}\n` } } } },
  })
  const banner = join(folder, 'run/issue.d/50-unit.issue')
  return {
    folder,
    banner,
    screen: () => readFileSync(join(folder, 'dev/tty0'), 'utf8'),
    run: (script, ...flags) => {
      const env = { PATH: process.env.PATH, ORLOP_HEALTH_ROOT: folder }
      const { status, stdout, stderr } = spawnSync(SCRIPT, [...flags, 'unit', 'sh', '-c', script], {
        env,
        encoding: 'utf8',
      })
      return { status, stdout, stderr }
    },
  }
}

t.test('errors reach the screen and the banner as text, and the journal unchanged', async t => {
  const vm = machine(t)
  const said = vm.run(String.raw`echo fine; printf 'a\\4 \033[2J$(id)\nlast' >&2; exit 3`)
  t.strictSame(said, { status: 3, stdout: 'fine\n', stderr: 'a\\4 \x1b[2J$(id)\nlast\n' })
  t.equal(vm.screen(), 'a\\4  [2J$(id)\nlast\n')
  t.equal(readFileSync(vm.banner, 'utf8'), 'a\\\\4  [2J$(id)\nlast\n\n')
  t.equal(statSync(vm.banner).mode & 0o077, 0, 'other users cannot read it')
  vm.run('echo fine')
  t.notOk(existsSync(vm.banner), 'a run without errors removes it')
})

t.test('the banner keeps the last lines, and says where the others are', async t => {
  const vm = machine(t)
  vm.run('seq 8', '--all')
  t.equal(readFileSync(vm.banner, 'utf8'), '(2 earlier lines: journalctl -b -u unit)\n3\n4\n5\n6\n7\n8\n\n')
})

t.test('a screen that is the console gets no line twice', async t => {
  const vm = machine(t, 'tty0')
  vm.run('echo wrong >&2')
  t.equal(vm.screen(), '')
  t.equal(readFileSync(vm.banner, 'utf8'), 'wrong\n\n')
})

t.test('a screen that cannot be written fails nothing', async t => {
  const vm = machine(t)
  rmSync(join(vm.folder, 'dev'), { recursive: true })
  t.strictSame(vm.run('echo wrong >&2'), { status: 0, stdout: '', stderr: 'wrong\n' })
})
