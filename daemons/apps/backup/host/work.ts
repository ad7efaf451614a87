import { mkdir, rm, writeFile } from 'node:fs/promises'
import { describeFailure, UserError } from '#lib/errors.ts'
import { storeSentence } from '#lib/etcd/errors.ts'
import { readIfThere } from '#lib/host/files.ts'
import { systemClock as clock } from '#lib/time/host/clock.ts'
import { SiteAway } from '../../world.ts'
import { ORDER_FILE, type Order, PROGRESS_FILE, RESULT_FILE, type Results } from '../worker/orders.ts'
import type { Context, Progress } from './context.ts'

export { Turns } from '#lib/turns.ts'

/** It is in memory, and only root can enter. No app's name begins with a dot. */
export const RUN_FOLDER = '/run/apps/.backup'
const PROGRESS_MS = 10_000
const POLLS_PER_MINUTE = 12

/** `runWorker` has `orlop-backup` carry out an order. Two calls with one name must not overlap. */
export async function runWorker<Kind extends Order['kind']>(
  { root, tools, signal: ending }: Context,
  name: string,
  order: Order & { kind: Kind },
  { progress, signal }: { progress?: Progress | undefined; signal?: AbortSignal | undefined } = {},
): Promise<Results[Kind]> {
  const folder = `${root}${RUN_FOLDER}/${name}`
  await mkdir(folder, { recursive: true, mode: 0o700 })
  const clear = () =>
    Promise.all(
      [ORDER_FILE, RESULT_FILE, PROGRESS_FILE].map(file => rm(`${folder}/${file}`, { force: true })),
    )
  await clear()
  await writeFile(`${folder}/${ORDER_FILE}`, JSON.stringify(order), { mode: 0o600 })
  let told = 0
  const tell = async (): Promise<void> => {
    const done = Number((await readIfThere(`${folder}/${PROGRESS_FILE}`))?.toString())
    const percent = Math.floor(done * 100)
    if (percent > 0 && percent < 100 && percent !== told) progress?.(`  ${percent} %`)
    told = percent
  }
  const timer = progress && setInterval(() => void tell().catch(() => {}), PROGRESS_MS)
  try {
    await tools.work(name, signal ? AbortSignal.any([ending, signal]) : ending)
    const { result, error } = JSON.parse((await readIfThere(`${folder}/${RESULT_FILE}`))?.toString() || '{}')
    if (result === undefined) throw new UserError(error ?? 'orlop-backup exited without a result')
    return result
  } finally {
    clearInterval(timer)
    await clear()
  }
}

/** `reasonOf` returns one line for any failure. The stack of a bug goes to the log. */
export function reasonOf(error: unknown, { log }: Pick<Context, 'log'>): string {
  const line = describeFailure(error) ?? (error instanceof SiteAway ? error.message : storeSentence(error))
  if (line === undefined) log(String((error as Error)?.stack ?? error))
  return line ?? `appd has failed: ${(error as Error)?.message}`
}

/** `repeat` does some work several times a minute until the daemon ends, and logs each new failure once. */
export async function repeat(context: Context, task: () => Promise<void>): Promise<void> {
  const { minuteMs, log, signal } = context
  for (let told = ''; !signal.aborted; await clock.sleep(minuteMs / POLLS_PER_MINUTE, signal)) {
    const line = await task().then(
      () => '',
      error => (signal.aborted ? '' : reasonOf(error, context)),
    )
    if (line !== told && line !== '') log(`backups: ${line}`)
    told = line
  }
}

/** `problemOf` keeps the start of a problem that goes on. */
export function problemOf(old: { since: number } | undefined, why: string): { since: number; why: string } {
  return { since: old?.since ?? Date.now(), why }
}
