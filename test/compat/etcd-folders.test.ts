// A log in a folder of its own that is missing, foreign, or the target of a restore, beside the original.

import { lstatSync, mkdirSync, readdirSync, renameSync, rmSync, symlinkSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { ownFolder } from '../etcd/lib/program.ts'
import { patience } from '../lib/pace.ts'
import { found, must, onBothSides } from './lib/sides.ts'

t.setTimeout(patience(300_000))

/** `filled` starts a member with `--wal-dir`, puts `k` past a snapshot, saves a backup, and stops it. */
async function filled(t, side) {
  const folder = await ownFolder(t)
  const [wal, backup] = [join(folder, 'w'), join(folder, 'backup.db')]
  const [member] = await found(t, side, [`--wal-dir=${wal}`, '--snapshot-count=5'])
  for (let count = 1; count <= 8; count++) await must([member], 'put', 'k', `v${count}`)
  await must([member], 'snapshot', 'save', backup)
  const id = await member.id()
  await member.stop()
  const restore = (...more: string[]) => {
    rmSync(member.folder, { recursive: true, force: true })
    return side.etcdutl(t, [
      ...['snapshot', 'restore', backup, `--data-dir=${member.folder}`, `--name=${member.name}`],
      ...[`--initial-cluster=${member.entry}`, `--initial-advertise-peer-urls=${member.peerUrl}`, ...more],
    ])
  }
  return { member, id, wal, restore, get: () => must([member], 'get', 'k', '--print-value-only') }
}

onBothSides(t, 'one start with an empty --wal-dir loses nothing', async (t, side) => {
  const { member, wal, get } = await filled(t, side)
  renameSync(wal, `${wal}.away`)
  mkdirSync(wal)
  if (side.isOurs) {
    t.equal(await member.launch().ended(), 1, 'we refuse: a member without its log has forgotten its votes')
    t.match(member.program.log, `${member.folder} holds a member's data, but ${wal} holds no log`)
    t.strictSame(readdirSync(wal), [])
  } else {
    await member.serve()
    t.equal(await get(), 'v8', 'the original founds its cluster again, on the old keys')
    await member.stop()
  }
  rmSync(wal, { recursive: true })
  renameSync(`${wal}.away`, wal)
  await member.serve()
  t.equal(await get(), 'v8')
})

onBothSides(t, 'a restored snapshot beside the log of the former cluster', async (t, side) => {
  const { member, id, wal, restore, get } = await filled(t, side)
  const token = '--initial-cluster-token=restored'
  t.equal(await restore(token).ended(), 0)
  if (side.isOurs) {
    t.equal(await member.launch().ended(), 1, 'we refuse')
    t.match(member.program.log, new RegExp(`${wal} does not belong.*move that log away`))
  } else {
    await member.serve()
    t.equal(await member.id(), id, 'the original goes on as the member of the former cluster')
    await member.stop()
  }

  rmSync(wal, { recursive: true })
  t.equal(await restore(token, `--wal-dir=${wal}`).ended(), 0)
  await member.serve()
  t.equal(await get(), 'v8')
  t.not(await member.id(), id)
})

onBothSides(t, 'a restore never replaces a --wal-dir that is a link', async (t, side) => {
  const { member, wal, restore, get } = await filled(t, side)
  const disk = await ownFolder(t)
  rmSync(wal, { recursive: true })
  symlinkSync(disk, wal)
  const program = restore(`--wal-dir=${wal}`)
  const status = await program.ended()
  t.ok(lstatSync(wal).isSymbolicLink())
  if (side.isOurs) {
    t.equal(status, 0, 'we write into an empty folder, which may be a mount point')
    t.ok(readdirSync(disk).some(name => name.endsWith('.wal')))
    await member.serve()
    t.equal(await get(), 'v8')
  } else t.match([status, program.log], [1, /wal-dir .* exists/], 'the original refuses')
})
