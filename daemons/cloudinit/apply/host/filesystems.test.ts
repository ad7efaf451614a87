import { readFileSync } from 'node:fs'
import { mkdir, readFile, rm, symlink, writeFile } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import t, { type Test } from 'tap'
import type { FilesystemStep } from '../../plan/plan.ts'
import { WIPES_FILE } from '../wipes.ts'
import { adoptFilesystems, applyFilesystem, foretellWipe } from './filesystems.ts'
import type { Ran, Target } from './machine.ts'

const FACTORY = readFileSync(
  new URL(`../../../../image/overlay/usr/share/factory${WIPES_FILE}`, import.meta.url),
  'utf8',
)
const origin = { path: 'x', line: 3, column: 1 }

/** A disk. `data` stands for its files. */
interface Disk {
  TYPE?: string
  LABEL?: string
  UUID?: string
  data?: string
}

function entry(more: Partial<FilesystemStep> = {}): FilesystemStep {
  return { kind: 'filesystem', origin, device: '/dev/vdb', format: 'ext4', wipe: true, options: [], ...more }
}

function used(UUID: string, more: Disk = {}): Disk {
  return { TYPE: 'ext4', UUID, data: 'precious', ...more }
}

/** A machine with simulated disks, whose power fails before or after the program that `cut` names. */
async function makeMachine(t: Test, disks: Record<string, Disk>, isNew = true) {
  const root = t.testdir({ run: { orlop: {} } })
  const power = { cut: '', made: 0 }
  const act = (program: string, args: readonly string[], disk: Disk | undefined): Ran => {
    if (disk === undefined) return { status: 2, stdout: '', stderr: 'No such file or directory\n' }
    const stdout = Object.entries(disk).map(([key, value]) => `${key}=${value}\n`)
    if (program === 'blkid') return { status: disk.TYPE ? 0 : 2, stdout: stdout.join(''), stderr: '' }
    for (const key of Object.keys(disk)) delete disk[key as keyof Disk]
    if (program !== 'wipefs') Object.assign(disk, { TYPE: program.slice(5), UUID: `made-${++power.made}` })
    if (args.includes('-L')) disk.LABEL = args[args.indexOf('-L') + 1]!
    return { status: 0, stdout: '', stderr: '' }
  }
  const run: Target['run'] = async (program, args) => {
    if (power.cut === `before ${program}`) throw new Error('power cut')
    const ran = act(program, args, disks[args.at(-1)!])
    if (power.cut === `after ${program}`) throw new Error('power cut')
    return ran
  }
  const target: Target = { root, run, chown: false, today: 0, log: () => undefined }
  const put = async (path: string, text: string) => {
    await mkdir(dirname(join(root, path)), { recursive: true })
    await writeFile(join(root, path), text)
  }
  if (isNew) await put(WIPES_FILE, FACTORY)
  const apply = (step: FilesystemStep, ...others: FilesystemStep[]) =>
    applyFilesystem(step, target, [step, ...others])
  return { target, power, put, apply }
}

t.test('a wipe acts once, and again when its entry asks for another file system', async t => {
  const disk = used('old', { LABEL: 'A' })
  const { apply } = await makeMachine(t, { '/dev/vdb': disk, '/dev/disk/by-id/x': disk })
  const steps: [string, Partial<FilesystemStep>, boolean][] = [
    ['the first time', { label: 'A' }, true],
    ['in another line', { label: 'A', origin: { ...origin, line: 9 } }, false],
    ['without the wipe', { label: 'A', wipe: false }, false],
    ['with it again', { label: 'A' }, false],
    ['by another name', { label: 'A', device: '/dev/disk/by-id/x' }, false],
    ['without the label', {}, false],
    ['with the UUID that it has', { uuid: 'MADE-1' }, false],
    ['with another label', { label: 'B' }, true],
    ['with the first label', { label: 'A' }, true],
    ['with options of mkfs', { label: 'A', options: ['-m', '0'] }, true],
    ['in another format', { format: 'vfat' }, true],
  ]
  for (const [name, more, isWiped] of steps) {
    disk.data = 'precious'
    t.strictSame([await apply(entry(more)), disk.data === undefined], [isWiped, isWiped], name)
  }
})

t.test('another disk that takes the name is not wiped', async t => {
  const disks = { '/dev/vdb': {} as Disk, '/dev/vdc': {} as Disk }
  const { apply } = await makeMachine(t, disks)
  const [a, b] = [entry({ label: 'A' }), entry({ label: 'B', device: '/dev/vdc' })]
  await apply(a, b)
  await apply(b, a)
  Object.assign(disks, { '/dev/vdb': disks['/dev/vdc'], '/dev/vdc': disks['/dev/vdb'] })
  await t.rejects(
    apply(a, b),
    /vdb holds ext4 labelled B, and is not wiped: this entry has already wiped it once/,
  )
  await t.rejects(apply({ ...a, label: 'C' }, b), /it is the file system of the entry for \/dev\/vdc/)
  t.equal(await apply({ ...a, device: '/dev/vdc' }, { ...b, device: '/dev/vdb' }), false, 'names corrected')
  disks['/dev/vdb'] = used('stranger', { LABEL: 'A' })
  t.equal(await apply(a), false, 'a disk that fits is kept')
  disks['/dev/vdb'] = {}
  t.equal(await apply(a), true, 'a blank one is formatted')
})

for (const cut of ['before wipefs', 'after wipefs', 'before mkfs.ext4', 'after mkfs.ext4'])
  t.test(`a power cut ${cut} ends in one new file system`, async t => {
    const disk = used('old')
    const { apply, power } = await makeMachine(t, { '/dev/vdb': disk })
    power.cut = cut
    await t.rejects(apply(entry()), /power cut/)
    power.cut = ''
    await apply(entry())
    await apply(entry())
    t.strictSame(disk, { TYPE: 'ext4', UUID: 'made-1' })
  })

t.test('nothing is wiped without a record', async t => {
  const disk = used('old')
  const { apply, put, target } = await makeMachine(t, { '/dev/vdb': disk }, false)
  await put(WIPES_FILE, '{"version":1,"wi')
  await t.rejects(apply(entry({ label: 'A' })), /is not wiped: .*filesystems.json cannot be read/)
  await put(WIPES_FILE, FACTORY)
  await put('/run/orlop/state-lost', '')
  t.equal(await apply(entry()), false)
  await t.rejects(apply(entry({ label: 'A' })), /is not wiped: STATE is lost/)
  await rm(join(target.root, 'run/orlop/state-lost'))
  // Nobody can create a file in /proc, as on a full STATE.
  await rm(join(target.root, 'var'), { recursive: true })
  await mkdir(join(target.root, 'var/lib/orlop'), { recursive: true })
  await symlink('/proc/self', join(target.root, dirname(WIPES_FILE)))
  await t.rejects(apply(entry({ label: 'A' })), /vdb is not formatted, because the wipe cannot be recorded/)
  t.strictSame(disk, used('old'))
})

t.test('a machine of a release that kept no record', async t => {
  const disks = { '/dev/vdb': used('b'), '/dev/vdc': used('c', { TYPE: 'xfs' }) }
  const { apply, target } = await makeMachine(t, disks, false)
  t.equal(await apply(entry()), false, 'a file system that fits is kept')
  await adoptFilesystems([entry({ device: '/dev/vdc' }), entry({ device: '/dev/absent' })], target)
  await t.rejects(apply(entry({ device: '/dev/vdc' })), /has already wiped it/, 'so is one changed by hand')
  t.strictSame([disks['/dev/vdb'].data, disks['/dev/vdc'].data], ['precious', 'precious'])
  t.equal(await apply(entry({ label: 'A' })), true, 'a changed entry acts')
})

t.test('labels are compared as they were written', async t => {
  const disk = used('old')
  const { apply } = await makeMachine(t, { '/dev/vdb': disk })
  const labels = { 'my data': 'my\\ data', Größe: 'GrM-CM-6M-CM-^_e', 'VM-DATA': 'VM-DATA' }
  for (const [label, printed] of Object.entries(labels)) {
    disk.LABEL = printed
    t.equal(await apply(entry({ label, wipe: false })), false, label)
  }
})

t.test('a dry run says what a wipe would do, and does nothing', async t => {
  const { apply, target } = await makeMachine(t, { '/dev/vdb': used('old', { LABEL: 'OLD' }) })
  t.equal(await foretellWipe(entry(), target, []), 'DESTROYS the ext4 labelled OLD on it')
  t.equal(await readFile(join(target.root, WIPES_FILE), 'utf8'), FACTORY)
  await apply(entry())
  t.equal(await foretellWipe(entry(), target, []), 'not wiped: this entry has already wiped it once')
  await rm(join(target.root, 'run/orlop'), { recursive: true })
  t.match(await foretellWipe(entry(), target, []), /^DESTROYS all data on \/dev\/vdb, unless/)
})
