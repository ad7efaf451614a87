import t from 'tap'
import { chooseSize, EXTENTS_MAX, judgeExtents, markedOffsets } from './extents.ts'
import { cowTable, isValidStatus, linearTable, originTable, parseOrigin, snapshotTable } from './tables.ts'

const MIB = 2 ** 20
const BYTES = 300 * MIB
const SECTORS = 491_151_360
/** e2fsprogs 1.47 printed this for a reserved file whose first block was written. */
const LISTING = `Filesystem type is: ef53
File size of f is 314572800 (614400 blocks of 512 bytes)
 ext:     logical_offset:        physical_offset: length:   expected: flags:
   0:        0..       7:   45989888..  45989895:      8:${' '.repeat(12)}
   1:        8..   16383:   45989896..  46006271:  16376:             unwritten
   2:    16384..   32767:   75988992..  76005375:  16384:   46006272: unwritten
   3:    32768..   65535:   76251136..  76283903:  32768:   76005376: unwritten
   4:    65536..  180223:   76431360..  76546047: 114688:   76283904: unwritten
   5:   180224..  196607:  477937664.. 477954047:  16384:   76546048: unwritten
   6:   196608..  212991:  479232000.. 479248383:  16384:  477954048: unwritten
   7:   212992..  229375:  490717184.. 490733567:  16384:  479248384: unwritten
   8:   229376..  475135:  490749952.. 490995711: 245760:  490733568: unwritten
   9:   475136..  614399:  491012096.. 491151359: 139264:  490995712: last,unwritten,eof
f: 9 extents found
`
const BACKING = { device: '254:6', sectors: SECTORS }
const TABLE = `0 16384 linear 254:6 45989888
16384 16384 linear 254:6 75988992
32768 32768 linear 254:6 76251136
65536 114688 linear 254:6 76431360
180224 16384 linear 254:6 477937664
196608 16384 linear 254:6 479232000
212992 16384 linear 254:6 490717184
229376 245760 linear 254:6 490749952
475136 139264 linear 254:6 491012096
`

/** `outcome` is the table, or why there is none. */
function outcome(listing: string, bytes = BYTES, sectors = SECTORS): string {
  const verdict = judgeExtents(listing, bytes, sectors)
  return verdict.kind === 'declined' ? verdict.why : cowTable(BACKING, verdict.extents)
}

/** `listed` prints extents of one block each, at these blocks of the device. */
function listed(blocks: readonly number[]): string {
  const rows = blocks.map(
    (block, at) => `${at}: ${at * 8}..${at * 8 + 7}: ${block * 8}..${block * 8 + 7}: 8:`,
  )
  return [...LISTING.split('\n').slice(0, 3), ...rows, 'f: 1 extent found'].join('\n')
}

t.test('the table has the extents of the file, with neighbours joined', async t => {
  t.equal(outcome(LISTING), TABLE)
})

t.test('a listing in doubt is declined', async t => {
  for (const [from, to, why] of [
    ['ef53', '58465342', /not list the extents of a file on ext4/],
    ['of 512 bytes', 'of 4096 bytes', /not list the extents/],
    ['f: 9 extents found\n', '', /not list the extents/],
    [/^ {3}3:.*\n/m, '', /do not meet at sector 32768/],
    [/^ {3}3:.*\n/m, '$&$&', /do not meet at sector 65536/],
    [/^ {3}9:.*\n/m, '', /have 243269632 bytes, and the file has 314572800/],
    ['   9:', 'warning\n   9:', /invalid line: warning/],
    ['76283903', '76283911', /stated length/],
    ['75988992..  76005375', '75988993..  76005376', /whole blocks/],
    ['75988992..  76005375', '0..  16383', /outside/],
    ['491012096.. 491151359', '491012104.. 491151367', /outside/],
    ['75988992..  76005375', '76283896..  76300279', /share a sector/],
    ...['unknown_loc', 'delalloc', 'encoded', 'inline', 'shared', 'merged', '0x8000'].map(
      flag => ['last,', `last,${flag},`, new RegExp(`has the flag ${flag}$`)] as const,
    ),
  ] as const)
    t.match(outcome(LISTING.replace(from, to)), why)
  t.match(outcome(''), /not list the extents/)
  t.match(outcome(listed([]), 0), /have 0 bytes/)
})

t.test('no lost or changed character gives another table', async t => {
  const tables = new Set<string>()
  for (let at = 0; at < LISTING.length; at++)
    for (const other of ['', ...'0123456789 :.-x\n'])
      tables.add(outcome(LISTING.slice(0, at) + other + LISTING.slice(at + 1)))
  t.strictSame(
    [...tables].filter(text => text.includes(' linear ')),
    [TABLE],
  )
})

t.test('for each placing of four blocks, the table has exactly these, in order and once', async t => {
  const wrong: number[][] = []
  for (let placing = 0; placing < 7 ** 4; placing++) {
    const blocks = [...placing.toString(7).padStart(4, '0')].map(Number)
    const isSound = new Set(blocks).size === 4 && blocks.every(block => block > 0 && block < 6)
    const mapped = [...outcome(listed(blocks), 4 * 4096, 6 * 8).matchAll(/(\d+) linear \S+ (\d+)/g)].flatMap(
      ([, length, start]) => Array.from({ length: Number(length) / 8 }, (_, at) => Number(start) / 8 + at),
    )
    if (mapped.join() !== (isSound ? blocks.join() : '')) wrong.push(blocks)
  }
  t.strictSame(wrong, [])
})

t.test('the number of extents has a bound', async t => {
  const scattered = (length: number) =>
    outcome(listed(Array.from({ length }, (_, at) => 2 * at + 1)), length * 4096)
  t.match(scattered(EXTENTS_MAX), /^0 8 linear/)
  t.match(scattered(EXTENTS_MAX + 1), /too fragmented/)
})

t.test('both ends of each extent are marked', async t => {
  const extents = [
    { logical: 0, physical: 800, length: 8 },
    { logical: 8, physical: 80, length: 32 },
  ]
  t.strictSame(markedOffsets(extents), [0, 4096, 16_384])
})

t.test('the store gets a quarter of the free room, and leaves the machine enough', async t => {
  const sizes = [Number.NaN, 0, 511.9, 512, 1027, 4003, 1e6].map(free => {
    const verdict = chooseSize(free * MIB)
    return verdict.kind === 'size' ? verdict.bytes / MIB : 'none'
  })
  t.strictSame(sizes, ['none', 'none', 'none', 256, 256, 1000, 16_384])
})

t.test('only our own tables of the origin are known', async t => {
  t.strictSame(parseOrigin(linearTable(BACKING)), { kind: 'linear', backing: BACKING })
  t.strictSame(parseOrigin(originTable(BACKING)), { kind: 'snapshot-origin', backing: BACKING })
  for (const table of ['', '0 80 linear 254:6 8', '0 8 linear 254:6 0\n8 8 linear 254:7 0', '0 80 error'])
    t.strictSame(parseOrigin(table), { kind: 'unknown' }, table)
  t.equal(snapshotTable(BACKING, '253:2'), '0 491151360 snapshot 254:6 253:2 N 64\n')
})

t.test('a snapshot is valid only while the kernel counts its sectors', async t => {
  const statuses = ['snapshot 64/524288 0\n', 'snapshot Invalid', 'snapshot Overflow', 'error', '']
  t.strictSame(
    statuses.map(status => isValidStatus(`0 80 ${status}`)),
    [true, false, false, false, false],
  )
})
