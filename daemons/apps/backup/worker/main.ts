import { writeFileSync } from 'node:fs'
import { readFile, writeFile } from 'node:fs/promises'
import { describeFailure } from '#lib/errors.ts'
import { printable } from '#lib/printable.ts'
import { makePoints } from './host/points.ts'
import { unpack } from './host/unpack.ts'
import { ORDER_FILE, type Order, PROGRESS_FILE, RESULT_FILE, type Results } from './orders.ts'

const HELP = `orlop-backup saves and unpacks the data of apps for appd. People use fleetctl backups instead.

usage: orlop-backup FOLDER   carries out FOLDER/${ORDER_FILE}, in a mount namespace of its own
`

/** `main` runs orlop-backup. A failure of the work is in its result, and leaves no failed unit behind. */
export async function main(args: string[]): Promise<number> {
  const [folder = ''] = args
  if (args.some(word => word === '--help' || word === '-h')) {
    process.stdout.write(HELP)
    return 0
  }
  if (args.length !== 1 || !folder.startsWith('/')) {
    const given = printable(args.join(' '))
    process.stderr.write(
      `orlop-backup: expected one absolute path, not '${given}'; see orlop-backup --help\n`,
    )
    return 2
  }
  const order = JSON.parse(await readFile(`${folder}/${ORDER_FILE}`, 'utf8')) as Order
  const progress = (done: number): void => writeFileSync(`${folder}/${PROGRESS_FILE}`, String(done))
  const answer = await carryOut(order, folder, progress).then(
    result => ({ result }),
    error =>
      describeFailure(error) === undefined ? Promise.reject(error) : { error: describeFailure(error) },
  )
  await writeFile(`${folder}/${RESULT_FILE}`, JSON.stringify(answer))
  return 0
}

async function carryOut(
  order: Order,
  folder: string,
  progress: (done: number) => void,
): Promise<Results[Order['kind']]> {
  if (order.kind === 'points') return await makePoints(order.points, { ...order, folder, progress })
  if (order.kind === 'unpack') return await unpack(order, progress)
  return await (await import('./host/keys.ts')).saveKeys(order)
}

if (import.meta.main) void main(process.argv.slice(2)).then(status => process.exit(status))
