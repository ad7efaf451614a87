// Resets a machine on a disk that logs every write, and cuts the power at each flush from the command to the end of the
// initrd. A cut before the request is on disk changes nothing; after any other the next start ends reset.

import { existsSync, readdirSync, readFileSync } from 'node:fs'
import { mkdir, rm } from 'node:fs/promises'
import { join } from 'node:path'
import t from 'tap'
import { withDisk } from '../../build/disk/host/read.ts'
import { Machine } from '../../build/vm/machine/host/machine.ts'
import { flushCuts } from '../powercut/cuts.ts'
import { repairState } from '../powercut/examine.ts'
import { recordWrites } from '../powercut/record.ts'
import { openLog, Replay } from '../powercut/replay.ts'
import { FILE_TIMEOUT_MS, machineFolder } from './lib/guest.ts'
import { openLaboratory, testImage } from './lib/image.ts'
import { asRoot, BOOT_MS } from './lib/shell.ts'

const USER_DATA = '#cloud-config\nhostname: renewed\n'
const OLD = ['var/lib/app/old', 'var/opt/old', 'home/core/old', 'root/old', 'etc.upper/old']
const KEPT = ['var/lib/app/kept/file', 'etc.upper/app/kept', 'var/lib/orlop/wiped/record']
const READY = /ORLOP: initrd slot=a state ready/

t.setTimeout(FILE_TIMEOUT_MS)
const { host, tools } = await openLaboratory()
const image = (await testImage({ quick: true })).images.raw
const work = await machineFolder(t)
const { offset } = await withDisk(image, tools, async disk => disk.partition('STATE'))
let recording = { log: '', size: 0, phases: [] }
let oldId = ''

await t.test('a reset', async t => {
  const place = { image, folder: join(work, 'machine'), host, note: line => t.comment(line) }
  recording = await recordWrites(place, async (machine, ended) => {
    const run = script => asRoot(machine, script)
    await machine.waitBoot({ timeoutMs: BOOT_MS })
    const paths = [...OLD, ...KEPT].map(path => `/${path.replace('etc.upper', 'etc')}`).join(' ')
    await run(`for path in ${paths}; do mkdir -p $(dirname $path); echo planted > $path; done
      chattr +i /var/opt/old; printf '${USER_DATA}' > /tmp/user-data; systemctl start etcd`)
    const before = JSON.parse(await run('orlop-identity --json'))
    oldId = before.machineId

    const refusal = /^orlop-reset: .*member of etcd; run 'etcdctl member remove [0-9a-f]+' first[^\n]*$/
    t.match(await run('orlop-reset'), refusal)
    t.match(await run('journalctl -t orlop-reset -o cat'), /refused: this machine is a member of etcd/)
    await run('systemctl stop etcd; sync')
    await ended('before')
    const from = machine.console.mark()
    t.comment(
      await run('orlop-reset --force --keep /var/lib/app/kept --keep /etc/app/kept -c /tmp/user-data'),
    )
    await machine.console.waitFor(READY, { from, timeoutMs: BOOT_MS })
    await ended('reset')
    await machine.waitBoot({ count: 2, timeoutMs: BOOT_MS })

    const after = JSON.parse(await run('orlop-identity --json'))
    t.not(after.machineId, before.machineId)
    t.not(after.hostKey, before.hostKey)
    t.equal(await run('hostname'), 'renewed')
    t.strictSame(
      (await run(`cd /state; ls ${[...OLD, ...KEPT].join(' ')} 2> /dev/null`)).split('\n'),
      KEPT.toSorted(),
    )
    t.equal(await run('systemctl is-system-running --wait'), 'running')
    t.match(await run('journalctl -b -k -o cat'), /reset: done/)
  })
})

/** The files of a disk's STATE, after its journal is replayed. */
async function readState(disk) {
  const [state, files] = [`${disk}.state`, `${disk}.files`]
  await tools.run('qemu-img', [
    'convert',
    '--image-opts',
    `driver=raw,offset=${offset},file.filename=${disk}`,
    state,
  ])
  const problems = await repairState(state, tools)
  await mkdir(files)
  const names = ['var', 'home', 'root', 'etc.upper', 'install']
  for (const name of names) await tools.run('debugfs', ['-R', `rdump /${name} ${files}`, state])
  const has = path => existsSync(join(files, path))
  const text = path => (has(path) ? readFileSync(join(files, path), 'utf8') : '')
  const seen = {
    problems,
    old: OLD.filter(has),
    kept: KEPT.filter(path => text(path) === 'planted\n'),
    userData: text('var/lib/coreos-install/user_data'),
    id:
      /^[0-9a-f]{32}\n$/.test(text('etc.upper/machine-id')) &&
      (text('etc.upper/machine-id').trim() === oldId ? 'old' : 'new'),
    folders: names.filter(has),
  }
  const listing = readdirSync(files, { recursive: true }).toSorted().join('\n')
  const [isAsked, isBegun] = [has('install/reset'), has('install/begun')]
  await Promise.all([rm(state), rm(files, { recursive: true })])
  return { seen, listing, isAsked, isBegun }
}

/** Lets the initrd work on a disk, and returns what the console showed. */
async function startOn(disk) {
  const options = { name: 'cut', folder: `${disk}.machine`, cpus: 1, disk: { file: disk, format: 'raw' } }
  const machine = await Machine.start(options, host)
  try {
    await machine.console.waitFor(READY, { timeoutMs: BOOT_MS })
    return machine.console.transcript.text
  } finally {
    await machine.close()
  }
}

t.test('cut at each flush', async t => {
  const folders = ['var', 'home', 'root', 'etc.upper']
  const untouched = { problems: [], old: OLD, kept: KEPT, userData: '', id: 'old', folders }
  const reset = { problems: [], old: [], kept: KEPT, userData: USER_DATA, id: 'new', folders }
  const log = await openLog(recording.log)
  const replay = await Replay.begin(image, recording.size, log, join(work, 'replay.raw'))
  t.teardown(() => Promise.all([replay.close(), log.file.close()]))
  const [from, to] = recording.phases.map(phase => phase.end)
  const cuts = flushCuts(log.entries).filter(cut => cut.durable >= from && cut.durable <= to)
  // Flushes of the ESP and of the journal's content leave the same files on STATE, which need only one start.
  const started = new Set()
  const counts = { untouched: 0, interrupted: 0 }
  for (const cut of cuts) {
    const disk = join(work, `${cut.durable}.raw`)
    await replay.make(cut, disk)
    const { seen, listing, isAsked, isBegun } = await readState(disk)
    if (started.size === 0 && !isAsked) {
      t.strictSame(seen, untouched, `${cut.name}: not asked yet`)
      counts.untouched++
    } else if (!started.has(listing)) {
      started.add(listing)
      const shown = await startOn(disk)
      t.strictSame((await readState(disk)).seen, reset, `${cut.name}: ends reset`)
      if (isAsked && isBegun) {
        t.match(shown, /reset: resuming after an interruption/)
        counts.interrupted++
      }
    }
    await rm(disk)
  }
  t.comment(
    `${cuts.length} flushes: ${counts.untouched} before the request, ${started.size} different states after it`,
  )
  t.ok(counts.interrupted >= 2, 'cuts fell into the reset')
})
