import t from 'tap'
import { PIECE_BYTES } from './pieces.ts'
import { sha256 } from './unpack.ts'
import { HEAD_BYTES, type Target, writeDisk } from './write.ts'

/** An image of four pieces and a half; the second is empty. Its tables are at both ends. */
const image = Buffer.concat([
  Buffer.alloc(PIECE_BYTES, 'one'),
  Buffer.alloc(PIECE_BYTES),
  Buffer.alloc(2.5 * PIECE_BYTES, 'others'),
])
const pieces = Array.from({ length: 5 }, (_, index) => {
  const piece = pieceOf(index)
  return piece.equals(Buffer.alloc(piece.length)) ? undefined : sha256(piece)
})
const list = { size: image.length, pieces }

function pieceOf(index: number): Buffer {
  return image.subarray(index * PIECE_BYTES, (index + 1) * PIECE_BYTES)
}

/** A disk in memory that has another system on it, and keeps a log of what is done to it. */
function diskOf(size: number) {
  const before = Buffer.alloc(size, 'old system')
  const bytes = Buffer.from(before)
  const log: ({ at: number; bytes: Buffer } | 'flush')[] = []
  const target: Target = {
    size,
    read: async (at, length) => Buffer.from(bytes.subarray(at, at + length)),
    write: async (at, written) => {
      log.push({ at, bytes: Buffer.from(written) })
      bytes.set(written, at)
    },
    flush: async () => void log.push('flush'),
  }
  return { before, bytes, log, target }
}

const job = { list, read: async (index: number) => pieceOf(index), progress: () => undefined }

t.test('a disk holds the image afterwards, whatever was on it', async t => {
  const { bytes, target } = diskOf(image.length + 3 * PIECE_BYTES)
  await writeDisk(target, job)
  t.ok(bytes.subarray(0, image.length).equals(image))
  t.ok(
    bytes.subarray(-HEAD_BYTES).equals(Buffer.alloc(HEAD_BYTES)),
    'the second table of what was there is gone',
  )
})

// The bytes that firmware looks at first are those of a whole system, or say that there is none.
t.test('a power cut after any write leaves the whole system or none', async t => {
  for (const size of [image.length, image.length + 3 * PIECE_BYTES]) {
    const { before, log, target } = diskOf(size)
    await writeDisk(target, job)
    const durable = Buffer.from(before)
    let open: { at: number; bytes: Buffer }[] = []
    const seen = new Set<string>()
    for (const step of log) {
      if (step === 'flush') {
        for (const { at, bytes } of open) durable.set(bytes, at)
        open = []
        seen.add(stateOf(durable, before))
        continue
      }
      open.push(step)
      // Any of the writes since the flush may have landed alone, and the last one by half.
      for (const landed of [
        open,
        [step],
        [{ at: step.at, bytes: step.bytes.subarray(0, step.bytes.length / 2) }],
      ]) {
        const disk = Buffer.from(durable)
        for (const { at, bytes } of landed) disk.set(bytes, at)
        seen.add(stateOf(disk, before))
      }
    }
    t.strictSame([...seen].sort(), ['new', 'none', 'old'], `${size} bytes`)
  }
})

/**
 * Returns the system that firmware finds through the tables at both ends. @throws Error for a table of a system that is
 * not whole
 */
function stateOf(disk: Buffer, before: Buffer): string {
  const table = (whole: Buffer) => whole.subarray(512, 1024)
  const second = (whole: Buffer) => whole.subarray(-512)
  const isSame = (whole: Buffer, end: number) =>
    disk.subarray(HEAD_BYTES, end).equals(whole.subarray(HEAD_BYTES, end))
  const hasSecond = disk.length === image.length && second(disk).equals(second(image))
  if (table(disk).equals(table(image)) || hasSecond) {
    if (!isSame(image, image.length)) throw new Error('half a new system')
    return 'new'
  }
  if (table(disk).equals(table(before)) || second(disk).equals(second(before))) {
    if (!isSame(before, before.length - HEAD_BYTES)) throw new Error('half an old system')
    return 'old'
  }
  return 'none'
}

t.test('a piece that is not what the list says is not written', async t => {
  const { bytes, target } = diskOf(image.length)
  const read = async (index: number) => (index === 3 ? Buffer.alloc(PIECE_BYTES) : pieceOf(index))
  await t.rejects(writeDisk(target, { ...job, read }), {
    name: 'UserError',
    message: /^piece 3 does not match/,
  })
  t.match(bytes.toString('latin1', 0, 512), 'was cut short. Install it again.')
  t.equal(bytes.readUInt16LE(510), 0xaa55)
})

t.test('a disk that does not keep what is written gets no partition table', async t => {
  const { bytes, target } = diskOf(image.length)
  const flush = async () => void bytes.fill(7, 3 * PIECE_BYTES, 3 * PIECE_BYTES + 1)
  await t.rejects(writeDisk({ ...target, flush }, job), {
    message: /does not hold what was written at 6 MiB/,
  })
  t.notOk(bytes.subarray(512, 1024).equals(image.subarray(512, 1024)))
})
