import t from 'tap'
import { pauseNotesOf, type Snapshots } from './pausing.ts'

const NONE: Snapshots = { kind: 'none', why: '/mnt/db is on xfs' }
const on = (...names: string[]): Snapshots => ({ kind: 'volumes', names })
const notes = (all: Snapshots[], everyMs?: number) =>
  pauseNotesOf(
    'shop',
    all.map((snapshots, at) => ({ name: `core-0${at + 1}`, snapshots })),
    { pauseMs: 10_000, everyMs },
  )

t.test('a plan names each kind of pause once', async t => {
  t.strictSame(notes([on(), on('STATE'), on('/mnt/db')]), [])
  t.strictSame(notes([NONE, on('STATE', '/mnt/db'), NONE, on('STATE')]), [
    'on core-01, core-03, each backup pauses shop for up to 10s, because /mnt/db is on xfs. Backups are then hourly, and one fails if the changed files cannot be read in that time, as those of a large database',
    'on core-02, each backup pauses shop for a moment, to take snapshots of STATE and /mnt/db at one instant',
  ])
  t.match(notes([NONE], 300_000)[0], /xfs\. A backup fails if/)
})
