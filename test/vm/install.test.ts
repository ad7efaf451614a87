// The whole way in: a machine starts from memory, puts its system on an empty disk, and starts from that.

import { createReadStream } from 'node:fs'
import { stat, writeFile } from 'node:fs/promises'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { basename, join } from 'node:path'
import t, { type Test } from 'tap'
import { readExactly } from '../../build/fs/host/sparse.ts'
import { qemuImg } from '../../build/vm/machine/host/disk.ts'
import { typed } from '../lib/manual.ts'
import { patience } from '../lib/pace.ts'
import { writesIn } from '../powercut/cuts.ts'
import { openLog } from '../powercut/replay.ts'
import { FILE_TIMEOUT_MS, machineFolder, said, startMachine } from './lib/guest.ts'
import { openLaboratory, testImage } from './lib/image.ts'

t.setTimeout(FILE_TIMEOUT_MS)

const BOOT_MS = patience(240_000)
const INSTALL_MS = patience(400_000)
const GIB = 1 << 30
/** Of what an installation may fetch. */
const FETCHED_MAX = 25_000_000
const SECTOR = 512
/** `HEAD_SECTORS` counts the sectors before the first partition. */
const HEAD_SECTORS = 2048
/** There were so many: the log is that of an installation. */
const WRITES_MIN = 50

const laboratory = await openLaboratory()
const [vmlinuz = '', initrd = '', pieces = ''] = (await testImage({ kits: ['pxe'] })).kits.pxe!

t.test('from memory to a disk, and from the disk to a configured machine', async t => {
  const folder = await machineFolder(t)
  const server = await serve(t, {
    [basename(pieces)]: pieces,
    'user-data': await writeText(folder, 'user-data', '#cloud-config\nhostname: installed-01\n'),
    wrong: await writeText(folder, 'wrong', '#cloud-config\nhostname: [\n'),
  })
  const log = await recordedDisk(folder)
  const words = 'console=ttyS0,115200n8 panic=60 quiet loglevel=4 ro rootfstype=ramfs'
  const machine = await startMachine(t, laboratory, {
    folder,
    disk: { blockdevs: log.blockdevs },
    diskBus: 'ahci',
    unsafeFlush: true,
    kernel: { image: vmlinuz, initrd, commandLine: `${words} orlop.files=${server.url}` },
  })
  await machine.ssh.waitReady(BOOT_MS)
  const type = async (line: string) => await machine.ssh.exec(`${line} 2>&1`, { timeoutMs: INSTALL_MS })
  const install = async (args: string) => await type(`sudo orlop-install ${args}`)

  for (const [args, message] of [
    ['-d /dev/sdb', '/dev/sdb is not a disk; disks found: /dev/sda'],
    [`-d sda -c ${server.url}/none`, '/none: The requested URL returned error: 404'],
    [`-d sda -c ${server.url}/wrong`, '/wrong:'],
    ['-d sda -V 9.9.9', 'this system is version'],
    ['-d sda -f /etc/os-release', 'does not match version'],
  ] as const) {
    const { code, stdout } = await install(args)
    t.equal(code, 1, args)
    t.match(stdout, message)
  }
  t.equal((await install('')).code, 2)
  const plan = /\/dev\/sda, .* empty\n.*nothing was written/s
  t.match((await install(`-d smallest -c ${server.url}/user-data -y`)).stdout, plan)
  await type(`curl -s ${server.url}/user-data > user-data`)
  t.match((await type(typed('install.md', 'sudo orlop-install -d /dev/sda -c user-data -y'))).stdout, plan)
  t.equal((await stat(log.path)).size, 0, 'nothing was written until now')

  server.fetched = 0
  const { code, stdout } = await type(
    `${typed('install.md', 'sudo orlop-install -d /dev/sda -c user-data')} --json`,
  )
  t.equal(code, 0, stdout)
  t.match(stdout, '{"phase":"write","done":')
  t.ok(server.fetched > 0 && server.fetched < FETCHED_MAX, `${server.fetched} bytes were fetched`)
  t.match((await install('-d /dev/sda')).stdout, /\/dev\/sda is not empty: .*; use --overwrite to erase it/)
  await type(typed('install.md', 'sudo systemctl reboot'))
  await machine.close()
  await provePartitionsLast(t, log.path)

  const installed = await startMachine(t, laboratory, { disk: { file: log.disk, format: 'qcow2' } })
  await installed.waitBoot({ timeoutMs: BOOT_MS })
  t.equal(await said(installed, 'hostname'), 'installed-01')
  t.equal(await said(installed, 'systemctl is-system-running --wait'), 'running')
  t.equal(
    await said(
      installed,
      'sudo stat -c "%a %U" /var/lib/coreos-install/user_data; test -e /state/install || echo gone',
    ),
    '600 root\ngone',
  )
})

/** A cut before the table of partitions leaves none; when it is written, all else is on the disk. */
async function provePartitionsLast(t: Test, path: string): Promise<void> {
  const log = await openLog(path)
  t.teardown(() => log.file.close())
  const writes = await writesTo(path)
  const tables: number[] = []
  for (const index of writes) {
    const { sector, sectors, dataOffset, discard } = log.entries[index]!
    if (discard || sector > 1 || sector + sectors <= 1) continue
    const header = await readExactly(log.file, dataOffset + (1 - sector) * SECTOR, 8)
    if (header.toString('latin1') === 'EFI PART') tables.push(index)
  }
  const [table = 0] = tables
  const flush = log.entries.findLastIndex((entry, index) => index < table && entry.flush)
  const late = writes.filter(index => index > flush && log.entries[index]!.sector >= HEAD_SECTORS)
  t.ok(flush > 0 && writes.filter(index => index < flush).length > WRITES_MIN, `${writes.length} writes`)
  t.strictSame(late, [], 'the table is written when all else is on the disk')
}

async function writesTo(path: string): Promise<number[]> {
  const { file, entries } = await openLog(path)
  await file.close()
  return writesIn(entries, 0, entries.length)
}

/** An empty disk that logs every write. */
async function recordedDisk(folder: string) {
  const [path, disk] = [join(folder, 'writes.log'), join(folder, 'disk.qcow2')]
  await writeFile(path, '')
  await qemuImg(
    folder,
    ['create', '-q', '-f', 'qcow2', 'disk.qcow2', String(4 * GIB)],
    laboratory.host.programs,
  )
  return {
    path,
    disk,
    blockdevs: [
      'driver=file,node-name=log,filename=writes.log',
      'driver=qcow2,node-name=written,file.driver=file,file.filename=disk.qcow2',
      'driver=blklogwrites,node-name=disk,file=written,log=log,log-super-update-interval=1',
    ],
  }
}

async function writeText(folder: string, name: string, text: string): Promise<string> {
  await writeFile(join(folder, name), text)
  return join(folder, name)
}

/** Serves these files to the guest, and counts their bytes. */
async function serve(t: Test, files: Record<string, string>): Promise<{ url: string; fetched: number }> {
  const served = { url: '', fetched: 0 }
  const server = createServer(async (request, response) => {
    const path = files[request.url!.slice(1)]
    if (path === undefined) return void response.writeHead(404).end()
    const { size } = await stat(path)
    served.fetched += size
    createReadStream(path).pipe(response.writeHead(200, { 'content-length': size }))
  })
  await new Promise<void>(resolve => server.listen(0, '127.0.0.1', resolve))
  t.teardown(() => server.close())
  served.url = `http://10.0.2.2:${(server.address() as AddressInfo).port}`
  return served
}
