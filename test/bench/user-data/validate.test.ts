import t from 'tap'
import { SHAPES } from './shapes.ts'
import { CAP_MIB, HEAP_MIB, validate } from './validate.ts'

/** One shape for each kind of cost. The bench runs them all. */
const CASES: [shape: keyof typeof SHAPES, status: number, line: RegExp][] = [
  ['flow list', 1, /^line 2:\d+: error: the document is too large: more than \d+ tokens/],
  ['large scalar and list within the limits', 1, /is not an SSH public key/],
  ['double-quoted scalar', 0, /^$/],
  ['Ignition list', 1, /^line 1:\d+: error: the configuration is too large: more than \d+ values$/],
]

for (const [shape, status, line] of CASES)
  t.test(`8 MB stay below ${CAP_MIB} MiB: ${shape}`, async t => {
    const run = validate(SHAPES[shape](), HEAP_MIB)
    t.equal(run.status, status)
    t.match(run.line, line)
    t.ok(run.peakMiB < CAP_MIB, `peak of ${run.peakMiB} MiB`)
  })
