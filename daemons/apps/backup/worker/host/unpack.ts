import { lstat, lutimes, mkdir, rename } from 'node:fs/promises'
import { posix } from 'node:path'
import { isWithin } from '#lib/apps/archive/manifest.ts'
import { unlessAbsent } from '#lib/host/files.ts'
import { runTool } from '#lib/host/run.ts'
import { FileErrors } from '../../restic/damage.ts'
import { Repository, type RunOptions } from '../../restic/host/repository.ts'
import { hasStatus, literal } from '../../restic/output.ts'
import type { Results, UnpackOrder } from '../orders.ts'

/** A part with more damaged files than this is not restored without them. */
const LOST_MAX = 1_000
/** The longest that Node can wait. A slow disk may need hours for a large restore. */
const SYNC_MS_MAX = 2 ** 31 - 1

type Part = UnpackOrder['parts'][number]

/** `unpack` restores parts of a backup, and returns when they are on disk. */
export async function unpack(
  order: UnpackOrder,
  progress: (done: number) => void,
  repository = new Repository(order.access),
): Promise<Results['unpack']> {
  const { id, parts, over, isVerified, onDamage } = order
  const isQuick = over !== undefined && (await markChanged(repository, over, order))
  const flags = [
    '--sparse',
    '--delete',
    `--overwrite=${isQuick ? 'if-changed' : 'always'}`,
    ...(isVerified ? ['--verify'] : []),
  ]
  const lost: string[] = []
  for (const [at, part] of parts.entries()) {
    await mkdir(part.into, { recursive: true, mode: 0o700 })
    const restore: Restore = async (without, options) => {
      const source = `${id}:/${posix.dirname(part.place)}`
      const words = [
        'restore',
        '--no-lock',
        source,
        ...filterOf(part, without),
        '--target',
        part.into,
        ...flags,
      ]
      await repository.run(words, { ...options, progress: done => progress((at + done) / parts.length) })
    }
    if (onDamage === undefined) await restore([])
    else
      lost.push(
        ...(await restoreSound(restore, part, async () =>
          [...(await repository.losses(id)).values()].flat(),
        )),
      )
  }
  // The remains of a file have zeros for its damage, and no program must take them for the file.
  for (const path of onDamage === 'rename' ? lost : []) {
    const file = targetOf(parts, path)!
    if ((await unlessAbsent(lstat(file)))?.isFile()) await rename(file, `${file}.orlop-damaged`)
  }
  if (parts.length > 0)
    await runTool('sync', ['--file-system', '--', ...parts.map(({ into }) => into)], {
      timeoutMs: SYNC_MS_MAX,
    })
  return lost.length > 0 ? { lost } : {}
}

type Restore = (without: readonly string[], options?: RunOptions) => Promise<void>

/** `restoreSound` restores all that is not damaged, and returns the paths of the rest. Any other failure is thrown. */
async function restoreSound(
  restore: Restore,
  { place }: Part,
  losses: () => Promise<string[]>,
): Promise<string[]> {
  const attempt = async (without: readonly string[]): Promise<string[]> => {
    const errors = new FileErrors(LOST_MAX)
    let hasEnded = false
    const complained: RunOptions['complained'] = ({ message_type: type, item, error, message }) => {
      if (type === 'error')
        errors.hear(posix.join('/', posix.dirname(place), `${item}`), `${(error as Error)?.message}`)
      if (type === 'exit_error') hasEnded = /There were \d+ errors/.test(`${message}`)
    }
    await restore(without, { complained }).catch(error => {
      const isPartial = hasStatus(error, 1) && hasEnded && errors.isAllDamage
      if (!isPartial || errors.damaged.has(`/${place}`)) throw error
    })
    return [...new Set([...without, ...errors.damaged])].sort()
  }
  return await attempt([]).catch(async error => {
    // restic gives up at a file whose content the index lacks, so such files are left out.
    const all = hasStatus(error, 1) ? await losses().catch(() => []) : []
    const own = all.filter(path => isWithin(path, `/${place}`))
    if (own.length === 0 || own.length > LOST_MAX || all.some(path => isWithin(`/${place}`, path)))
      throw error
    return await attempt(own)
  })
}

/** restic gives its target none of the owner and mode of the folder, so the part is restored as an entry in it. */
function filterOf({ place }: Part, without: readonly string[]): string[] {
  const pattern = (path: string): string => `/${literal(posix.relative(posix.dirname(`/${place}`), path))}`
  if (without.length === 0) return ['--include', pattern(`/${place}`)]
  return ['/*', `!${pattern(`/${place}`)}`, ...without.map(pattern)].map(one => `--exclude=${one}`)
}

/** `targetOf` returns where a path of the backup is unpacked. */
function targetOf(parts: readonly Part[], path: string): string | undefined {
  const part = parts.find(({ place }) => isWithin(path, `/${place}`))
  return part && posix.join(part.into, posix.relative(posix.dirname(`/${part.place}`), path))
}

/**
 * `markChanged` lets restic skip the files whose size and time fit. Content may change without either, so the files
 * that differ between the two backups get another time. It returns false if they cannot be told.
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
  const odd = new Date(1)
  for (const file of paths.flatMap(path => targetOf(parts, path) ?? []))
    await unlessAbsent(lutimes(file, odd, odd))
  return true
}
