// An operator's year: what `orlop release`, `channel` and `keys` publish, served by a web server, and taken by machines.

import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { cp, mkdtemp, readdir, readFile, rm, stat } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { Readable } from 'node:stream'
import { pipeline } from 'node:stream/promises'
import t from 'tap'
import { silent } from '#lib/progress.ts'
import { Cache } from '../../build/cache/host/cache.ts'
import { deliver } from '../../build/release/host/deliver.ts'
import { beginKeys, changeKeys } from '../../build/release/host/keeper.ts'
import { Passphrases } from '../../build/release/host/passphrase.ts'
import { type Publisher, publishChannel } from '../../build/release/host/publish.ts'
import { makeRelease, planRelease } from '../../build/release/host/release.ts'
import { type Answered, serveFolder } from '../../build/release/host/serve.ts'
import type { ChannelEdit } from '../../build/release/next-channel.ts'
import { isClosedPipe } from '../../build/tools/host/process.ts'
import { placeInLine } from '../../update-engine/release/choice.ts'
import { madeUpBlock, madeUpSlot } from '../lib/release.ts'
import { TestMachine } from '../lib/update/machine.ts'

const SLOT_BYTES = 8 << 20
const MACHINE_ID = '69d27b356a94476da859461d3a3bc6fd'
const folder = await mkdtemp(join(tmpdir(), 'orlop operator '))
t.teardown(() => rm(folder, { recursive: true, force: true }))
const out = join(folder, 'out')
const passphrases = new Passphrases({ text: 'correct horse battery', source: 'test' }, undefined)
const first = await beginKeys(join(folder, 'keys'), { rootKeys: 3, threshold: 2, days: 700 }, passphrases)
let publisher: Publisher = { out, keyring: first, passphrases }

const answers: Answered[] = []
const server = await serveFolder(out, { onAnswer: answer => answers.push(answer) })
t.teardown(() => server.close())

const range = (from: number, to: number) => Array.from({ length: to - from }, (_, index) => from + index)
const OLD = range(0, 600)
const machines: TestMachine[] = []
t.teardown(() => Promise.all(machines.map(machine => machine.remove())))

/** A machine that was built with the first keys. */
async function newMachine(): Promise<TestMachine> {
  const trusted = Buffer.from(first.newest.bytes)
  const machine = await TestMachine.make(Buffer.concat(OLD.map(madeUpBlock)), {
    slotBytes: SLOT_BYTES,
    trusted,
  })
  await machine.write('etc/coreos/update.conf', `GROUP=stable\nMIRROR=${server.url}\n`)
  machines.push(machine)
  return machine
}

async function check(machine: TestMachine, request: { isOnDemand?: boolean; from?: string } = {}) {
  const engine = await machine.engine()
  await engine.check({ isOnDemand: false, ...request })
  return engine.status
}

async function release(
  version: string,
  blocks: readonly number[],
  edit: Partial<ChannelEdit> = {},
  index?: number,
) {
  const planned = await planRelease(publisher, { version, rollbackIndex: index })
  const parts = await madeUpSlot(join(folder, 'built'), { version, blocks })
  await makeRelease(planned, parts, { progress: silent })
  await publishChannel(publisher, 'stable', { days: 7, add: [version], ...edit })
}

const machine = await newMachine()

t.test('the first release: a machine fetches what it lacks, and goes on with it', async t => {
  await release('1.1.0', [...range(0, 100), 7000, ...range(101, 600)])
  answers.length = 0
  const status = await check(machine)
  t.match(status, { operation: 'UPDATED_NEED_REBOOT', newVersion: '1.1.0' }, status.reason)
  const image = answers.filter(({ path }) => path.endsWith('/root.img'))
  t.ok(image.length > 0 && image.every(answer => answer.status === 206), 'by ranges')
  const bytes = image.reduce((sum, answer) => sum + answer.bytes, 0)
  t.ok(bytes <= 16 * 4096, `${bytes} bytes of the image for one block`)
  t.equal(await machine.boot(), '1.1.0')
  t.match(await check(machine), { operation: 'IDLE', hasFailed: false })
})

t.test('in waves: it waits for its own, and a person need not', async t => {
  const place = placeInLine(MACHINE_ID, '1.2.0')
  const now = new Date(Date.now() - 1000).toISOString()
  await release('1.2.0', [...OLD, 1], { waves: [{ after: now, permyriad: place }] })
  const waiting = await check(machine)
  t.match(waiting, { operation: 'IDLE', hasFailed: false }, waiting.reason)
  await publishChannel(publisher, 'stable', { days: 7, waves: [{ after: now, permyriad: place + 1 }] })
  t.match(await check(machine), { operation: 'UPDATED_NEED_REBOOT', newVersion: '1.2.0' })
  t.equal(await machine.boot(), '1.2.0')
  await check(machine)
})

t.test('a bad release is revoked', async t => {
  await release('1.3.0', [...OLD, 2])
  await publishChannel(publisher, 'stable', { days: 7, revoke: ['1.3.0'] })
  t.match(await check(machine, { isOnDemand: true }), { operation: 'IDLE' })
  t.equal(await machine.boot(), '1.2.0')
})

t.test('the release key is stolen: old machines follow, and the thief is not believed', async t => {
  const stolen = publisher
  const { keyring } = await changeKeys(
    first,
    { add: ['release'], remove: ['release-1'], days: 700 },
    passphrases,
  )
  publisher = { ...publisher, keyring }
  await publishChannel(publisher, 'stable', { days: 7 })
  // A machine that was offline all the time, with the first root in its image, takes an old release.
  const late = await newMachine()
  const status = await check(late)
  t.match(status, { operation: 'UPDATED_NEED_REBOOT', newVersion: '1.2.0' }, status.reason)
  await release('1.4.0', [...OLD, 3])
  t.match(await check(machine), { operation: 'UPDATED_NEED_REBOOT', newVersion: '1.4.0' })
  t.equal(await machine.boot(), '1.4.0')
  await check(machine)

  // The thief has the release key and, say, the channel key, and makes a folder of his own.
  const theirs = join(folder, 'theirs')
  await cp(out, theirs, { recursive: true })
  await rm(join(theirs, 'root/2.json'))
  const thief = { ...stolen, out: theirs }
  await rm(join(theirs, 'release/amd64/1.4.0'), { recursive: true })
  const planned = await planRelease(thief, { version: '6.6.6' })
  await makeRelease(planned, await madeUpSlot(join(folder, 'built'), { version: '6.6.6', blocks: [6] }), {
    progress: silent,
  })
  await publishChannel(thief, 'stable', { days: 7, add: ['6.6.6'], remove: ['1.4.0'] })
  const refused = await check(machine, { isOnDemand: true, from: theirs })
  t.match(
    refused,
    { operation: 'IDLE', hasFailed: true, reason: /has 0 of the 1 required signatures/ },
    refused.reason,
  )
})

t.test('no way back behind a hole', async t => {
  await release('1.5.0', [...OLD, 4], {}, 1)
  t.match(await check(machine), { operation: 'UPDATED_NEED_REBOOT', newVersion: '1.5.0' })
  t.equal(await machine.boot(), '1.5.0')
  await check(machine)
  const memory = await readFile(join(machine.folder, 'var/lib/update_engine/state.json'), 'utf8')
  t.match(JSON.parse(memory), { rollbackIndex: 1 })
  await publishChannel(publisher, 'stable', { days: 7, minRollbackIndex: 1 })
  const late = await newMachine()
  t.match(await check(late), { newVersion: '1.5.0' })
})

t.test('pushed by hand: only what the machine lacks is copied', async t => {
  await release('1.6.0', [...OLD, 4, 5, 6])
  const place = join(folder, 'pushed')
  const running = /roothash=(\w+)/.exec(await readFile(join(machine.folder, 'proc/cmdline'), 'utf8'))![1]!
  const cache = await Cache.open(join(folder, 'cache'))
  await deliver(
    { source: out, version: '1.6.0', place, running },
    { output: inShell },
    { cache, progress: silent },
  )
  const files = await readdir(join(place, 'release/amd64/1.6.0'))
  t.strictSame(files.sort(), ['release.json', 'root.idx', 'root.img'], 'it has these boot files')
  const { size, blocks } = await stat(join(place, 'release/amd64/1.6.0/root.img'))
  t.equal(size, 603 * 4096)
  t.ok(blocks * 512 < 40 * 4096, `${blocks * 512} bytes are on the disk, the rest are holes`)
  const status = await check(machine, { isOnDemand: true, from: place })
  t.match(status, { operation: 'UPDATED_NEED_REBOOT', newVersion: '1.6.0' }, status.reason)
  t.equal(await machine.boot(), '1.6.0', 'whose every block is right')
})

/** Stands for the shell of the machine. */
async function inShell(command: string, { input }: { input?: Readable } = {}): Promise<string> {
  const child = spawn('sh', ['-c', command], { stdio: ['pipe', 'ignore', 'inherit'] })
  const ended = once(child, 'close')
  // A command may end before its input is closed, and is judged by its status.
  await pipeline(input ?? Readable.from([]), child.stdin).catch(error => {
    if (!isClosedPipe(error)) throw error
  })
  const [code] = await ended
  if (code !== 0) throw new Error(`${command}: status ${code}`)
  return ''
}
