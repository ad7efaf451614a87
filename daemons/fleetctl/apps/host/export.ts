import { randomBytes } from 'node:crypto'
import { rmSync } from 'node:fs'
import { open, rename, stat } from 'node:fs/promises'
import { dirname } from 'node:path'
import { checkArchive } from '#lib/apps/archive/read.ts'
import { BACKUPS_PATH } from '#lib/apps/backup/shapes.ts'
import { errorCode } from '#lib/errors.ts'
import { syncDirectory } from '#lib/host/durable.ts'
import { unlessAbsent } from '#lib/host/files.ts'
import type { Context } from '../../command.ts'
import { Failure } from '../../io.ts'
import { linesText } from '../text.ts'
import { type Appd, appPath } from './appd.ts'
import { backupPath } from './backups.ts'
import { beforeEnding } from './ending.ts'

type Write = (chunk: Uint8Array) => Promise<unknown>

/** `exportData` writes an app's data to a file, or to stdout if `output` is `''`. It checks the archive as it arrives. */
export async function exportData(
  name: string,
  output: string,
  { flags, io }: Context,
  appd: Appd,
): Promise<number> {
  if (output === '' && process.stdout.isTTY)
    throw new Failure(
      `cannot write an archive to a terminal; name a file: fleetctl export ${name} ${name}.tar`,
      2,
    )
  const at = flags.text('at')
  if (flags.given('at') && (flags.on('live') || !/^(last|\d+(g\d+)?)$/.test(at)))
    throw new Failure(`--at takes last, or a number that fleetctl backups ${name} lists, and no --live`, 2)
  const pathOfPoint = async (): Promise<string> => {
    const { id } = await appd.lines<{ id: string }>(backupPath(name, 'unpack'), {
      point: at.replace('last', ''),
    })
    return `${BACKUPS_PATH}/exports/${id}`
  }
  const copy = async (write: Write): Promise<void> => {
    const path =
      at === '' ? `${appPath(name)}/export${flags.on('live') ? '?live=1' : ''}` : await pathOfPoint()
    const answer = await appd.open('GET', path)
    async function* written() {
      for await (const chunk of answer) {
        await write(chunk)
        yield chunk
      }
    }
    const { skipped } = await checkArchive(written()).catch(async error => {
      if (errorCode(error) !== 'ECONNRESET') throw error
      const home = (await appd.app(name).catch(() => undefined))?.home?.id.slice(0, 8) ?? 'MACHINE'
      throw new Failure(
        `the export was cut off, and the archive is useless; see fleetctl ssh ${home} journalctl -u appd`,
      )
    })
    io.err(linesText(skipped.map(line => `note: ${line}`)))
  }
  if (output !== '') await save(output, copy)
  else
    await copy(
      chunk =>
        new Promise((done, fail) => process.stdout.write(chunk, error => (error ? fail(error) : done(0)))),
    )
  return 0
}

/** `save` is like `replaceFile`, but leaves no part of a large archive behind after Ctrl-C. */
async function save(path: string, fill: (write: Write) => Promise<void>): Promise<void> {
  // The rename would replace a device such as /dev/null.
  if ((await unlessAbsent(stat(path)))?.isFile() === false)
    throw new Failure(`${path} is not a regular file; name one, or leave it out to write to stdout`, 2)
  const partial = `${path}.${randomBytes(6).toString('hex')}.new`
  const remove = (): void => rmSync(partial, { force: true })
  using _ = beforeEnding(remove)
  try {
    await using file = await open(partial, 'wx', 0o600)
    await fill(chunk => file.writeFile(chunk))
    await file.sync()
    await rename(partial, path)
    await syncDirectory(dirname(path))
  } finally {
    remove()
  }
}
