import { lutimes, mkdir } from 'node:fs/promises'
import { posix } from 'node:path'
import { isWithin } from '#lib/apps/archive/manifest.ts'
import { unlessAbsent } from '#lib/host/files.ts'
import { runTool } from '#lib/host/run.ts'
import { Repository } from '../../restic/host/repository.ts'
import { literal } from '../../restic/output.ts'
import type { UnpackOrder } from '../orders.ts'

/** `unpack` restores parts of a point, and returns when they are on disk. */
export async function unpack(order: UnpackOrder, progress: (done: number) => void): Promise<object> {
  const { access, id, parts, over, isVerified } = order
  const repository = new Repository(access)
  const isQuick = over !== undefined && (await markChanged(repository, over, order))
  for (const [at, { place, into }] of parts.entries()) {
    await mkdir(into, { recursive: true, mode: 0o700 })
    // restic gives its target none of the owner and mode of the folder, so the part is restored as an entry in it.
    const source = [`${id}:/${posix.dirname(place)}`, '--include', `/${literal(posix.basename(place))}`]
    const flags = ['--sparse', '--delete', `--overwrite=${isQuick ? 'if-changed' : 'always'}`]
    await repository.run(
      ['restore', '--no-lock', ...source, '--target', into, ...flags, ...(isVerified ? ['--verify'] : [])],
      {
        progress: done => progress((at + done) / parts.length),
      },
    )
  }
  if (parts.length > 0) await runTool('sync', ['--file-system', '--', ...parts.map(({ into }) => into)])
  return {}
}

/**
 * `markChanged` lets restic skip the files whose size and time fit. Content may change without either, so the files
 * that differ between the two points get another time. It returns false if they cannot be told.
 */
async function markChanged(
  repository: Repository,
  over: string,
  { id, parts }: UnpackOrder,
): Promise<boolean> {
  const changes = await repository.run(['diff', '--no-lock', over, id]).catch(() => undefined)
  const paths = changes?.flatMap(({ modifier, path }) =>
    /[M?]/.test(String(modifier ?? '')) ? String(path) : [],
  )
  // JSON cannot hold a name that is not UTF-8.
  if (paths === undefined || paths.some(path => path.includes('\ufffd'))) return false
  for (const path of paths) {
    const part = parts.find(({ place }) => isWithin(path, `/${place}`))
    const odd = new Date(1)
    if (part !== undefined)
      await unlessAbsent(
        lutimes(posix.join(part.into, posix.relative(posix.dirname(`/${part.place}`), path)), odd, odd),
      )
  }
  return true
}
