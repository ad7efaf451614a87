// The demonstration of coreos-vagrant, typed as it was, by Vagrant and libvirt. They need root or the group libvirt, and
// packages that the builder has no use for: elsewhere this is skipped.

import { execFile } from 'node:child_process'
import { mkdir, mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { promisify } from 'node:util'
import t from 'tap'
import { typed } from '../lib/manual.ts'
import { FILE_TIMEOUT_MS } from '../vm/lib/guest.ts'
import { testImage } from '../vm/lib/image.ts'

t.setTimeout(FILE_TIMEOUT_MS)

const run = promisify(execFile)

async function missing(): Promise<string | false> {
  for (const [file, words, why] of [
    ['vagrant', ['--version'], 'this host has no Vagrant'],
    ['virsh', ['-c', 'qemu:///system', 'version'], 'no libvirt answers this user'],
  ] as const)
    if (!(await run(file, words).catch(() => undefined))) return why
  return false
}

t.test('three machines by vagrant up', { skip: await missing() }, async t => {
  const { kits } = await testImage({ kits: ['vagrant'] })
  const cwd = dirname(kits.vagrant![0]!)
  const home = await mkdtemp(join(tmpdir(), 'orlop-vagrant-'))
  await mkdir(join(home, 'boxes'), { recursive: true })
  const env = {
    ...process.env,
    VAGRANT_HOME: home,
    VAGRANT_CHECKPOINT_DISABLE: '1',
    VAGRANT_DEFAULT_PROVIDER: 'libvirt',
  }
  const type = async (line: string): Promise<string> => {
    const begun = performance.now()
    const { stdout } = await run('sh', ['-c', line], { cwd, env, maxBuffer: 1 << 26 })
    t.comment(`${line}: ${Math.round((performance.now() - begun) / 1000)} s`)
    return stdout
  }
  t.teardown(async () => {
    await type(typed('vagrant.md', 'vagrant destroy'))
    await rm(join(cwd, '.vagrant'), { recursive: true, force: true })
    await rm(home, { recursive: true, force: true })
  })
  t.match(await type('vagrant validate'), 'validated successfully')
  await type(typed('vagrant.md', 'vagrant up'))
  t.equal((await type('vagrant status')).match(/^core-0\d +running/gm)?.length, 3)
  t.match(await type(`${typed('vagrant.md', 'vagrant ssh core-01 -- -A')} hostname`), 'core-01')
  t.match(await type(typed('vagrant.md', 'vagrant ssh core-01 -- etcdctl set /message hello')), 'hello')
  t.match(await type(typed('vagrant.md', 'vagrant ssh core-03 -- etcdctl get /message')), 'hello')
  await type(typed('vagrant.md', 'vagrant suspend core-01'))
  t.match(await type('vagrant ssh core-03 -- etcdctl set /while suspended'), 'suspended')
  t.match(await type('vagrant ssh core-02 -- etcdctl get /while'), 'suspended')
})
