// How the Vagrantfile closes a cluster.

import { execFileSync } from 'node:child_process'
import { mkdir, readFile, rm, stat, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import t from 'tap'
import { parse } from 'yaml'
import { DEFAULTS } from '../../daemons/mesh/core/settings.ts'
import { typed } from '../lib/manual.ts'
import { lacksRuby, loadVagrantfile, projectFolder } from './lib/vagrantfile.ts'

const skip = await lacksRuby()
const KEPT = '.vagrant/founding-secret'
const MESH = '#cloud-config\ncoreos:\n  mesh:\n    secret: <secret>\n'

const given = (folder: string, name = 'core-01') =>
  readFile(join(folder, `.vagrant/user-data-${name}`), 'utf8')
const coreosOf = async (folder: string, name?: string) => parse(await given(folder, name)).coreos
const up = async (folder: string) => (await loadVagrantfile(folder, ['up'])).stderr

async function addMachine(folder: string): Promise<void> {
  await mkdir(join(folder, '.vagrant/machines/core-01/libvirt'), { recursive: true })
  await writeFile(join(folder, '.vagrant/machines/core-01/libvirt/id'), 'x')
}

t.test('one secret for a cluster, until the user replaces it or no machine is left', { skip }, async t => {
  const folder = await projectFolder(t)
  const secret = async (): Promise<string> => {
    t.equal(await up(folder), '')
    const [first, last] = [await coreosOf(folder), await coreosOf(folder, 'core-03')]
    t.strictSame(first.mesh, last.mesh)
    return first.mesh.secret
  }
  const first = await secret()
  t.match(first, /^[0-9a-f]{64}$/)
  for (const name of [KEPT, '.vagrant/user-data-core-01'])
    t.equal((await stat(join(folder, name))).mode & 0o777, 0o600, name)
  await addMachine(folder)
  t.equal(await secret(), first)
  const told = 'b'.repeat(64)
  const line = typed('vagrant.md', 'vagrant ssh core-01 -- sudo meshctl secret')
  execFileSync('sh', ['-c', `vagrant() { echo ${told}; }; ${line}`], { cwd: folder })
  t.equal(await secret(), told)
  const changed = 'c'.repeat(64)
  await writeFile(join(folder, KEPT), `\ufeff${changed}\r\n`, 'utf16le')
  t.equal(await secret(), changed, 'as PowerShell writes it')
  await writeFile(join(folder, KEPT), changed.slice(1))
  t.match(await up(folder), /^orlop: \S+founding-secret: invalid secret; .* on a machine\n$/)
  await rm(join(folder, '.vagrant/machines'), { recursive: true })
  t.not(await secret(), first)
})

t.test('a cluster without a secret stays open, until a file of the user closes it', { skip }, async t => {
  const folder = await projectFolder(t, { 'user-data': MESH })
  await up(folder)
  await writeFile(join(folder, 'user-data'), '#cloud-config\n')
  t.equal(await up(folder), '', 'a secret of an earlier cluster is forgotten here')
  await addMachine(folder)
  await rm(join(folder, 'user-data'))
  t.match(await up(folder), /^orlop: the cluster is open.*\n$/)
  t.strictSame(Object.keys(await coreosOf(folder, 'core-03')), ['update', 'etcd2', 'fleet', 'units'])
  await writeFile(join(folder, 'user-data'), MESH)
  t.match(await up(folder), /^orlop: the cluster gets a secret.*\n$/)
  t.match((await coreosOf(folder)).mesh.secret, /^[0-9a-f]{64}$/)
})

t.test('only the secret of the mesh is filled in', { skip }, async t => {
  const folder = await projectFolder(t)
  const other = '#cloud-config\n# é <secret>\nwrite_files:\n  - content: "secret: <secret>"\n'
  const ignition = JSON.stringify({ path: '/etc/orlop/mesh.json', source: 'data:,{"secret":"HERE"}' })
  for (const text of [`${other}coreos: {é: <secret>, mesh: {secret: 'HERE'}}\n`, ignition]) {
    await writeFile(join(folder, 'user-data'), text.replace('HERE', '<secret>'))
    t.equal(await up(folder), '')
    t.equal(await given(folder), text.replace('HERE', (await readFile(join(folder, KEPT), 'utf8')).trim()))
  }
})

t.test('a forwarded port that the mesh guards gets a warning', { skip }, async t => {
  const ports = [80, ...DEFAULTS.ports].map(port => `${port} => ${port}`).join()
  const folder = await projectFolder(t, {
    'config.rb': `$num_instances = 2\n$forwarded_ports = {${ports}}\n`,
  })
  t.strictSame((await up(folder)).match(/(?<=^orlop: port )\d+/gm)?.map(Number), DEFAULTS.ports)
  const sample = await readFile(join(folder, 'user-data.sample'), 'utf8')
  await writeFile(join(folder, 'user-data'), sample.replace('# allow:', 'allow:'))
  t.equal(await up(folder), '')
})
