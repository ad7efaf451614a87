// What `orlop up` and `orlop pxe` give to machines. A script stands for QEMU: it copies the user-data, and fails.

import { execFileSync } from 'node:child_process'
import { existsSync } from 'node:fs'
import { mkdir, readFile, stat, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import t, { type Test } from 'tap'
import { parse } from 'yaml'
import { Cluster } from '../../build/vm/cluster/host/cluster.ts'
import { Terminal } from '../../build/vm/machine/host/terminal.ts'
import { formatRecord } from '../../build/vm/machine/record.ts'
import { typed } from '../lib/manual.ts'
import { FILE_TIMEOUT_MS } from '../vm/lib/guest.ts'
import { ROOT } from '../vm/lib/image.ts'
import { runOrlop } from './lib/checkout.ts'
import { temporaryFolder } from './lib/folder.ts'

t.setTimeout(FILE_TIMEOUT_MS)

const SECRET = /^[0-9a-f]{64}$/
const QEMU = `#!/bin/sh
cp -p "$(grep -l '^#cloud-config' firmware/*)" "../../given-\${PWD##*/}"
echo "$@" >&2
exit 1
`

async function openHome(t: Test) {
  const home = await temporaryFolder(t, tmpdir(), 'orlop-secret-')
  await writeFile(join(home, 'qemu'), QEMU, { mode: 0o700 })
  await writeFile(join(home, 'image.raw'), Buffer.alloc(1024 * 1024))
  const env = { ORLOP_HOME: home, ORLOP_QEMU: join(home, 'qemu'), ORLOP_ACCEL: 'tcg' }
  const orlop = async (...words: string[]) => {
    const { stdout, stderr } = await runOrlop({ checkout: ROOT, words, env })
    await Cluster.stop({ home })
    return stdout + stderr
  }
  return {
    home,
    orlop,
    up: (...words: string[]) => orlop('up', '--image', join(home, 'image.raw'), ...words),
    given: async (name: string) => parse(await readFile(join(home, `given-${name}`), 'utf8')).coreos,
  }
}

/** Leaves a halted machine with a disk, as a release without the mesh does. */
async function addMachine(home: string, name: string, address?: string): Promise<void> {
  const folder = join(home, 'machines', name)
  await mkdir(folder, { recursive: true })
  for (const file of ['disk.qcow2', 'base']) await writeFile(join(folder, file), '')
  const shape = {
    memoryMiB: 1024,
    cpus: 1,
    firmware: 'bios',
    diskBus: 'virtio',
    networkCard: 'virtio',
  } as const
  await writeFile(
    join(folder, 'machine.json'),
    formatRecord({ version: 1, name, image: 'i', address, ...shape }),
  )
}

t.test('a new cluster is closed, shows its secret to nobody, and forgets it in the end', async t => {
  const { home, orlop, up, given } = await openHome(t)
  await writeFile(join(home, 'config'), 'expose_docker_tcp: 2375\n')
  const said = await up('--instances', '2', '--json')
  const { secret } = (await given('core-01')).mesh
  t.match(secret, SECRET)
  t.strictSame((await given('core-02')).mesh, { secret })
  t.equal((await stat(join(home, 'given-core-01'))).mode & 0o777, 0o600)
  t.notMatch(said, secret)
  t.match(said, /^port 2375 is forwarded, .*`allow: \[10\.0\.2\.2\]`/m)

  await addMachine(home, 'core-01', '172.17.8.101')
  t.match(await up('core-03'), /^no machine tells the present secret/m)
  t.strictSame((await given('core-03')).mesh, { secret })

  await addMachine(home, 'alone')
  await up('alone', '--user-data', join(ROOT, 'image/examples/user-data'))
  t.match((await given('alone')).mesh.secret, SECRET)
  t.not((await given('alone')).mesh.secret, secret)
  await orlop('destroy', 'core-01')
  t.notOk(existsSync(join(home, 'cluster/secrets.json')))
})

t.test('a cluster of an earlier release stays open, and so does a machine that joins it', async t => {
  const { home, up, given } = await openHome(t)
  await addMachine(home, 'core-01', '172.17.8.101')
  t.equal((await up('--instances', '2')).match(/^the cluster is open/gm)?.length, 1)
  for (const name of ['core-01', 'core-02'])
    t.strictSame(Object.keys(await given(name)), ['update', 'etcd2', 'fleet', 'units'])
})

t.test('the boot server takes a new secret by the command of the manual', async t => {
  const home = await temporaryFolder(t, tmpdir(), 'orlop-secret-')
  const machines = join(home, 'machines.yml')
  await writeFile(machines, 'machines:\n  - user_data: user-data\n')
  await writeFile(join(home, 'user-data'), await readFile(join(ROOT, 'image/examples/user-data')))
  for (const end of ['vmlinuz', 'initrd']) await writeFile(join(home, `orlop-1.2.3.${end}`), '')
  const env = { PATH: process.env.PATH!, HOME: home, ORLOP_OUT: home }
  const words = ['pxe', '--listen', '127.0.0.1:0', '--machines', machines, '--image', '1.2.3']
  const server = Terminal.spawn({
    file: process.execPath,
    args: [join(ROOT, 'build/cli/main.ts'), ...words],
    env,
  })
  t.teardown(() => server.kill())
  await server.waitFor('/boot.ipxe', { timeoutMs: FILE_TIMEOUT_MS })
  t.match(server.text, 'this server has no password')
  const url = `${/http:\/\/127[\d.:]+/.exec(server.text)![0]}/user-data?mac=52-54-00-00-00-01`
  const served = async () => parse(await (await fetch(url)).text()).coreos.mesh.secret
  t.match(await served(), SECRET)
  const told = 'b'.repeat(64)
  execFileSync('sh', ['-c', `ssh() { echo ${told}; }; ${typed('pxe.md', 'ssh core@10.0.0.11')}`], { env })
  t.equal(await served(), told)
})
