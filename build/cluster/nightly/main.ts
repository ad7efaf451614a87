// The program of orlop-builder.service. It runs in the folder that has builder.json and the cluster's files.

import { readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { describeFailure, UserError } from '#lib/errors.ts'
import { lineProgress } from '../builder/host/progress.ts'
import { FAILURE } from '../builder/job.ts'
import { ORDER_FILE, type Order } from '../order.ts'
import { withCache } from './host/cache.ts'
import { type Outcome, runNight } from './host/night.ts'
import { downloadsToKeep, worksFor } from './host/works.ts'

/** The unit takes 2 for a success, because only 1 should start the timer for another try. */
const STATUS: Record<Outcome, number> = { good: 0, again: 1, failed: 2 }

const progress = lineProgress()
try {
  const order: Order = JSON.parse(await readFile(ORDER_FILE, 'utf8'))
  if (order.format !== 1)
    throw new UserError(`${ORDER_FILE} has format ${order.format}`, 'run `orlop cluster update`')
  const tokenFile = join(process.env.CREDENTIALS_DIRECTORY ?? '.', 'token')
  const stop = new AbortController()
  const { signal } = stop
  process.once('SIGTERM', () => stop.abort())
  const outcome = await withCache(
    cache => runNight(order, worksFor(order, { cache, progress, signal, tokenFile })),
    () => downloadsToKeep(order, progress),
  )
  process.exitCode = STATUS[outcome]
} catch (error) {
  const line = describeFailure(error)
  if (line === undefined) throw error
  progress.note(`${FAILURE}${line}`)
  process.exitCode = STATUS.again
}
process.stderr.write('', () => process.exit())
