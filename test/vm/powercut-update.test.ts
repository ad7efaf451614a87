import { createHash } from 'node:crypto'
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import t from 'tap'
import { silent } from '#lib/progress.ts'
import { buildImage } from '../../build/host/image.ts'
import { Machine } from '../../build/vm/machine/host/machine.ts'
import { encodeSlotConfig } from '../../update-engine/slots/slotcfg.ts'
import { patience } from '../lib/pace.ts'
import { Random } from '../lib/random.ts'
import type { Cut } from '../powercut/cuts.ts'
import { readOriginal } from '../powercut/examine.ts'
import { provePowerCuts, type Tried } from '../powercut/proof.ts'
import { recordUpdate } from '../powercut/record.ts'
import { openLog, Replay, type WriteLog } from '../powercut/replay.ts'
import { partitionOf } from '../powercut/tables.ts'
import { type LoggedUpdate, MISTAKES, slotProblems } from '../powercut/update.ts'
import { FILE_TIMEOUT_MS, GUEST_CPUS } from './lib/guest.ts'
import { openLaboratory, ROOT } from './lib/image.ts'
import { Releases } from './lib/releases.ts'

// Cuts the power at every flush point of a whole update, and between them with part of what follows on the disk. Each
// time the next boot must get the whole old or the whole new system; some of the disks are booted, and the next run of the
// agent must end in the new one. ORLOP_POWERCUT_BOOTS boots more of them, ORLOP_POWERCUT_PARTIAL looks at more cuts.

const BOOTS = Number(process.env.ORLOP_POWERCUT_BOOTS ?? 1)
/** For each flush with writes to the boot partition. */
const PARTIAL = Number(process.env.ORLOP_POWERCUT_PARTIAL ?? 12)
const VERSION = '99.0.0'
const BOOT_MS_MAX = patience(900_000)

t.setTimeout(FILE_TIMEOUT_MS * BOOTS)
const seed = Number(process.env.ORLOP_SEED ?? 20260101)
const lab = await openLaboratory()
const { tools, host } = lab
const work = await mkdtemp(join(tmpdir(), 'orlop-powercut-'))
t.teardown(() => rm(work, { recursive: true, force: true }))
const { images } = await buildImage({
  root: ROOT,
  out: join(work, 'out'),
  cache: lab.cache,
  progress: silent,
  // A version of its own is compressed as the release is: else a machine would find nothing of it in its slot.
  quick: true,
  version: '98.0.0',
})
const releases = await Releases.open(join(work, 'releases'))
t.teardown(() => releases.close())
const release = await releases.offer(VERSION)

const conf = `MIRROR=${releases.mirror}`
const UPDATE = `sudo mkdir -p /etc/coreos; echo ${conf} | sudo tee /etc/coreos/update.conf >/dev/null; sudo update_engine_client -update`

/** Has a machine take the release. */
async function update(machine: Machine): Promise<void> {
  const { code, stdout, stderr } = await machine.ssh.exec(UPDATE, { timeoutMs: BOOT_MS_MAX })
  if (code !== 0 || !/NEED_REBOOT/.test(stdout))
    throw new Error(`the update ended with ${code}: ${stdout}${stderr}`)
}

const sha256 = (text: string): string => createHash('sha256').update(text).digest('hex')
const { root, words, boot } = release
const original = {
  ...(await readOriginal(images.raw, tools)),
  update: new Map([
    ['b/slot.cfg', sha256(encodeSlotConfig({ slot: 'b', version: VERSION, verity: root.verity, words }))],
    ['b/vmlinuz', boot.vmlinuz.sha256],
    ['b/initrd', boot.initrd.sha256],
  ]),
}
let tried: Tried[] = []

const recording = await recordUpdate(
  { image: images.raw, folder: join(work, 'machine'), host, note: line => t.comment(line) },
  update,
)
const { log, size } = recording
const endOf = (phase: string): number => recording.phases.find(({ name }) => name === phase)!.end
const logged: LoggedUpdate = {
  base: images.raw,
  size,
  verity: root.verity,
  slot: partitionOf(original.gpt, 'ROOT-B'),
  begin: endOf('first boot'),
  end: endOf('installed'),
}

t.test(`every cut leaves the whole old or the whole new system (seed ${seed})`, async t => {
  const proof = await provePowerCuts({
    base: images.raw,
    original,
    log,
    size,
    work,
    tools,
    seed,
    partialFlushes: 20,
    partialCuts: { state: 1, critical: PARTIAL },
    note: line => t.comment(line),
  })
  tried = proof.tried
  for (const { cut, seen } of tried) if (seen.problems.length > 0) t.strictSame(seen.problems, [], cut.name)
  const next = (slot: string): Tried[] => tried.filter(one => one.seen.next === slot)
  t.ok(next('a').length > 20 && next('b').length > 5, `${next('a').length} old, ${next('b').length} new`)
  t.comment(
    `cuts examined: ${tried.length}, of which bad: ${tried.filter(one => one.seen.problems.length > 0).length}`,
  )

  const written = await openLog(log)
  t.strictSame(await slotProblems(logged, written, tried, work), [])
  await written.file.close()
})

for (const mistake of MISTAKES)
  t.test(`a planted mistake is found: ${mistake.name}`, async t => {
    const change = async (written: WriteLog) => await mistake.plant(logged, written)
    const proof = await provePowerCuts({
      base: images.raw,
      original,
      log,
      size,
      work,
      tools,
      seed,
      change,
      partialFlushes: 0,
      partialCuts: { state: 0, critical: 0 },
    })
    const written = await openLog(log)
    written.entries = await change(written)
    const problems = [
      ...proof.tried.flatMap(({ cut, seen }) => seen.problems.map(problem => `${cut.name}: ${problem}`)),
      ...(await slotProblems(logged, written, proof.tried, work)),
    ]
    await written.file.close()
    t.ok(problems.length > 0)
    t.comment(`${problems.length} problems, such as: ${problems[0]}`)
  })

t.test('machines go on from such disks', async t => {
  const random = new Random(seed)
  // While slot b is being filled, its boot files are written, or the new version has its first start.
  const kinds = new Map<string, Cut[]>()
  const { begin: begun, end: installed } = logged
  for (const { cut, seen } of tried) {
    if (cut.durable < begun) continue
    const key = `${seen.next} ${JSON.stringify(seen.slots?.b)} ${cut.durable < installed}`
    kinds.set(key, [...(kinds.get(key) ?? []), cut])
  }
  const chosen = [...kinds.values()].map(cuts => random.pick(cuts)).slice(0, BOOTS)
  while (chosen.length < BOOTS) chosen.push(random.pick(tried.filter(({ cut }) => cut.durable >= begun)).cut)
  const written = await openLog(log)
  const replay = await Replay.begin(images.raw, size, written, join(work, 'boots.raw'))
  t.teardown(() => replay.close())
  for (const cut of chosen.toSorted((a, b) => a.durable - b.durable)) {
    await replay.make(cut, join(work, 'boot.raw'))
    const disk = { file: join(work, 'boot.raw'), format: 'raw' } as const
    const machine = await Machine.start(
      { name: 'powercut', cpus: GUEST_CPUS, folder: join(work, 'boot'), disk },
      host,
    )
    try {
      const first = await machine.waitBoot({ timeoutMs: BOOT_MS_MAX })
      if (first.version !== VERSION) {
        await update(machine)
        await machine.ssh.exec('sudo systemctl reboot')
        const second = await machine.waitBoot({ count: machine.boots.length + 1, timeoutMs: BOOT_MS_MAX })
        t.equal(second.version, VERSION, cut.name)
      }
      const { stdout } = await machine.ssh.exec('systemctl --failed --no-legend; sudo slotctl status --json')
      t.match(JSON.parse(stdout.trim()), { booted: 'b', slots: { b: { good: true } } }, cut.name)
      t.comment(`booted after ${cut.name}: ${first.version}`)
    } finally {
      await machine.close()
      await rm(join(work, 'boot'), { recursive: true })
    }
  }
})
