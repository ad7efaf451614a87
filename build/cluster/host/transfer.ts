import { createHash } from 'node:crypto'
import { createReadStream } from 'node:fs'
import { mkdir, stat } from 'node:fs/promises'
import { basename, dirname } from 'node:path'
import { UserError } from '#lib/errors.ts'
import { replaceFile } from '#lib/host/durable.ts'
import type { Progress } from '#lib/progress.ts'
import { script, sh } from '../script.ts'
import type { RunOptions, Shell } from './shell.ts'

/** `Cargo` is one transfer: a file on the other side, and the files here that it is made of, one after the other. */
export interface Cargo {
  there: string
  here: readonly string[]
}

/** A copy takes as long as it needs. ssh buffers 2 MiB, which take half of this time at 20 kbit/s. */
const SILENCE_MS_MAX = 1_800_000
const READ_BYTES = 1 << 20

type TransferOptions = Pick<RunOptions, 'isUnprivileged'>

/** `send` copies files to a server. Each one gets its name when it is on the disk there, with the right hash. */
export async function send(
  shell: Shell,
  transfers: readonly Cargo[],
  title: string,
  progress: Progress,
  options: TransferOptions = {},
): Promise<void> {
  const sizes = await Promise.all(
    transfers.flatMap(({ here }) => here.map(async path => (await stat(path)).size)),
  )
  const task = progress.begin(title, {
    total: sizes.reduce((sum, size) => sum + size, 0),
    unit: 'bytes',
    isRow: true,
  })
  try {
    for (const { there, here } of transfers) {
      const hash = createHash('sha256')
      for (const path of here) for await (const bytes of createReadStream(path)) hash.update(bytes)
      const input = async function* () {
        for (const path of here)
          for await (const bytes of createReadStream(path, { highWaterMark: READ_BYTES })) {
            yield bytes
            task.advance(bytes.length)
          }
      }
      const part = `${dirname(there)}/.${basename(there)}.part`
      const receive = sh`mkdir -p ${dirname(there)}
trap ${sh`rm -f ${part}`.text} EXIT
cat > ${part}
[ "$(sha256sum < ${part})" = ${`${hash.digest('hex')}  -`} ] || { echo 'it has arrived damaged' >&2; exit 1; }
sync ${part}
mv ${part} ${there}`
      await shell.run(script(`sending ${basename(there)}`, receive), {
        ...options,
        input: input(),
        timeoutMs: SILENCE_MS_MAX,
      })
    }
  } finally {
    task.end()
  }
}

/** `fetch` copies files from a server, which has said their sizes. */
export async function fetch(
  shell: Shell,
  files: readonly { there: string; here: string; size: number }[],
  title: string,
  progress: Progress,
  options: TransferOptions = {},
): Promise<void> {
  const task = progress.begin(title, {
    total: files.reduce((sum, { size }) => sum + size, 0),
    unit: 'bytes',
    isRow: true,
  })
  try {
    for (const { there, here, size } of files) {
      await mkdir(dirname(here), { recursive: true })
      await replaceFile(here, async file => {
        let left = size
        const changed = new UserError(`${there} has changed while it was fetched`, 'type the command again')
        const output = async (bytes: Buffer) => {
          left -= bytes.length
          if (left < 0) throw changed
          await file.appendFile(bytes)
          task.advance(bytes.length)
        }
        await shell.run(script(`fetching ${basename(there)}`, sh`cat ${there}`), {
          ...options,
          output,
          timeoutMs: SILENCE_MS_MAX,
        })
        if (left > 0) throw changed
      })
    }
  } finally {
    task.end()
  }
}
