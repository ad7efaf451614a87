// The boxes of Vagrant, opened as Vagrant opens them.

import { execFile } from 'node:child_process'
import { open, readFile, rm, stat, truncate } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import t from 'tap'
import { withDisk } from '../../build/disk/host/read.ts'
import { toRaw } from '../../build/formats/host/formats.ts'
import { readExactly } from '../../build/fs/host/sparse.ts'
import { sha256File } from '../../build/host/image.ts'
import { FILE_TIMEOUT_MS } from '../vm/lib/guest.ts'
import { openLaboratory } from '../vm/lib/image.ts'
import { openArchive } from './lib/archive.ts'
import { smallDisk } from './lib/disk.ts'
import { differsFromStream } from './lib/stream.ts'

t.setTimeout(FILE_TIMEOUT_MS)

const INSECURE_KEYS = 2
const MIB = 1 << 20

t.test('boxes that differ from the image in the OEM partition, which has the keys', async t => {
  const { raw, out, make } = await smallDisk(t)
  const { tools } = await openLaboratory()
  const files = await make('vagrant')
  const names = ['orlop-virtualbox.box', 'orlop-libvirt.box', 'orlop.json', 'Vagrantfile', 'config.rb.sample']
  t.strictSame(
    files,
    [...names, 'user-data.sample'].map(name => join(out, 'vagrant', name)),
  )

  const virtualbox = await openArchive(t, files[0]!)
  t.strictSame(
    virtualbox.headers.map(({ name }) => name),
    ['metadata.json', 'Vagrantfile', 'box.ovf', 'box-disk001.vmdk'],
  )
  t.match(await readFile(join(virtualbox.folder, 'Vagrantfile'), 'utf8'), /base_mac = '080027[0-9A-F]{6}'/)
  const libvirt = await openArchive(t, files[1]!)
  t.strictSame(
    libvirt.headers.map(({ name }) => name),
    ['metadata.json', 'Vagrantfile', 'box.img'],
  )
  t.match(JSON.parse(await readFile(join(libvirt.folder, 'metadata.json'), 'utf8')), { virtual_size: 16 })

  const disk = join(libvirt.folder, 'disk.raw')
  await toRaw(join(libvirt.folder, 'box.img'), 'qcow2', disk, tools)
  // Behind that it is empty.
  await truncate(disk, (await stat(raw)).size)
  t.equal(await differsFromStream(disk, join(virtualbox.folder, 'box-disk001.vmdk')), undefined, 'one disk')
  const oem = await withDisk(raw, tools, async open => open.partition('OEM'))
  const different = await differences(raw, disk)
  t.ok(different.length > 0)
  t.strictSame(
    different.filter(at => at < oem.offset || at >= oem.offset + oem.size),
    [],
    'the rest is the image',
  )
  const device = `${disk}?offset=${oem.offset}`
  const { stdout } = await tools.run('debugfs', ['-R', 'cat cloud-config.yml', device])
  t.equal(stdout.match(/vagrant insecure public key/g)?.length, INSECURE_KEYS)
  const general = await tools.run('debugfs', ['-R', 'ls -p', `${raw}?offset=${oem.offset}`])
  t.notMatch(general.stdout, 'cloud-config', 'the image has none')
  await tools.run('e2fsck', ['-f', '-n', device])

  const boxes = files.slice(0, 2)
  const sums = await Promise.all(boxes.map(sha256File))
  await rm(boxes[0]!)
  await make('vagrant')
  t.strictSame(await Promise.all(boxes.map(sha256File)), sums, 'the same bytes twice')
})

t.test(
  'the catalogue brings a box into Vagrant, which checks its sum',
  { skip: await lacksVagrant() },
  async t => {
    const { out, make } = await smallDisk(t)
    await make('vagrant')
    const catalogue = join(out, 'vagrant/orlop.json')
    for (const { url, checksum } of JSON.parse(await readFile(catalogue, 'utf8')).versions[0].providers)
      t.equal(await sha256File(fileURLToPath(url)), checksum)
    const home = join(out, 'home')
    const added = await vagrant(['box', 'add', '--provider', 'virtualbox', catalogue], home)
    t.match(added, /Successfully added box 'orlop' \(v1\.2\.3\)/)
    t.match(await vagrant(['box', 'list'], home), /^orlop +\(virtualbox, 1\.2\.3/m)

    await make('vagrant', { boxUrl: 'https://boxes.example.org/orlop/' })
    t.match(await readFile(catalogue, 'utf8'), '"https://boxes.example.org/orlop/orlop-libvirt.box"')
  },
)

/** The MiB of the first disk that are others in the second one. */
async function differences(one: string, other: string): Promise<number[]> {
  const [first, second] = [await open(one, 'r'), await open(other, 'r')]
  const found: number[] = []
  try {
    for (let at = 0; at < (await first.stat()).size; at += MIB)
      if (!(await readExactly(first, at, MIB)).equals(await readExactly(second, at, MIB))) found.push(at)
  } finally {
    await first.close()
    await second.close()
  }
  return found
}

async function vagrant(words: string[], home: string): Promise<string> {
  const env = { ...process.env, VAGRANT_HOME: home, VAGRANT_CHECKPOINT_DISABLE: '1' }
  return (await promisify(execFile)('vagrant', words, { env, cwd: tmpdir() })).stdout
}

async function lacksVagrant(): Promise<string | false> {
  return await promisify(execFile)('sh', ['-c', 'command -v vagrant']).then(
    () => false as const,
    () => 'this host has no Vagrant',
  )
}
