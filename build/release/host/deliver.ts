import { createReadStream } from 'node:fs'
import { readdir, stat } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { Readable } from 'node:stream'
import { UserError } from '#lib/errors.ts'
import type { Progress, Task } from '#lib/progress.ts'
import { channelPath, releaseFolder } from '../../../update-engine/release/places.ts'
import { VERITY_BLOCK } from '../../../update-engine/slots/verity.ts'
import type { Cache } from '../../cache/host/cache.ts'
import { shellQuote } from '../../vm/machine/arguments.ts'
import type { Ssh } from '../../vm/machine/host/ssh.ts'
import { lackingPieces, type Piece } from '../pieces.ts'
import { chunksOfRelease, findSystem, type KnownSystem, readRelease } from './chunks.ts'

export interface Delivery {
  /** The release folder on this host. */
  source: string
  version: string
  arch?: string | undefined
  /** The destination folder on the machine. */
  place: string
  /** Root hash of what the machine runs. */
  running: string | undefined
}

/** A file, or pieces of one, to copy. */
interface Transfer {
  path: string
  size: number
  pieces?: Piece[]
}

const SILENCE_MS_MAX = 3_600_000
const READ_BYTES = 1 << 20
/** Each piece starts a process on the machine. */
const PIECES_MAX = 64

/**
 * Copies a release, and the documents that say that it may be installed. The machine takes from its own slot what it
 * has already; that is left out here too, as holes in the file.
 */
export async function deliver(
  { source, version, arch, place, running }: Delivery,
  ssh: Pick<Ssh, 'output'>,
  context: { cache: Cache; progress: Progress; signal?: AbortSignal | undefined },
): Promise<void> {
  const folders = ['root', dirname(channelPath('x', arch)), releaseFolder(version, arch)]
  const known = running === undefined ? undefined : await findSystem(running, source, context.cache, arch)
  const transfers = await load(source, folders, releaseFolder(version, arch), known)
  const total = transfers.reduce((sum, one) => sum + bytesOf(one), 0)
  const task = context.progress.begin(`Copying release ${version}`, { total, unit: 'bytes' })
  const places = folders.map(above => shellQuote(join(place, above))).join(' ')
  await ssh.output(`rm -rf ${shellQuote(place)} && mkdir -p ${places}`)
  for (const one of transfers) {
    context.signal?.throwIfAborted()
    const input = Readable.from(contentOf(join(source, one.path), one, task))
    await ssh.output(receiving(join(place, one.path), one), { input, silenceMs: SILENCE_MS_MAX })
  }
  task.end(`${(total / 1e6).toFixed(1)} MB`)
}

/** All files of the folders, without what the machine is known to have. */
async function load(
  source: string,
  folders: readonly string[],
  folder: string,
  known: KnownSystem | undefined,
): Promise<Transfer[]> {
  const release = await readRelease(join(source, folder))
  if (release === undefined) throw new UserError(`${join(source, folder)} has no release`)
  const { root, boot } = release
  const spared = Object.values(boot).filter(({ sha256 }) => known?.boot.has(sha256))
  const left = spared
    .flatMap(file => (file.sums ? [file, file.sums] : [file]))
    // The chunks are copied in any case, since a patch may fail.
    .concat(release.patches ?? [])
    .map(({ name }) => join(folder, name))
  const transfers: Transfer[] = []
  for (const above of folders) {
    for (const name of (await readdir(join(source, above))).sort()) {
      const path = join(above, name)
      const info = await stat(join(source, path))
      if (info.isFile() && !name.startsWith('.') && !left.includes(path))
        transfers.push({ path, size: info.size })
    }
  }
  const image = transfers.find(({ path }) => path === join(folder, root.name))
  if (known !== undefined && known.chunks.size > 0 && image !== undefined)
    image.pieces = lackingPieces(
      await chunksOfRelease(join(source, folder), release),
      known.chunks,
      PIECES_MAX,
    )
  return transfers
}

function bytesOf({ size, pieces }: Transfer): number {
  return pieces === undefined ? size : pieces.reduce((sum, { blocks }) => sum + blocks * VERITY_BLOCK, 0)
}

/** Returns the shell command that writes its input to the right place in the file. */
function receiving(path: string, { size, pieces }: Transfer): string {
  const file = shellQuote(path)
  if (pieces === undefined) return `cat > ${file}`
  const takes = pieces.map(
    ({ start, blocks }) =>
      `dd bs=${VERITY_BLOCK} iflag=fullblock conv=notrunc status=none seek=${start} count=${blocks} of=${file}`,
  )
  return [`truncate -s ${size} ${file}`, ...takes].join(' && ')
}

async function* contentOf(path: string, { pieces }: Transfer, task: Task): AsyncGenerator<Buffer> {
  const ranges = pieces?.map(({ start, blocks }) => ({
    start: start * VERITY_BLOCK,
    end: (start + blocks) * VERITY_BLOCK - 1,
  }))
  for (const range of ranges ?? [{}]) {
    for await (const bytes of createReadStream(path, { ...range, highWaterMark: READ_BYTES })) {
      yield bytes
      task.advance(bytes.length)
    }
  }
}
