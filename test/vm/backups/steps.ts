import type { Test } from 'tap'
import type { BackupRow, BackupsBody } from '#lib/apps/backup/shapes.ts'
import type { Lab } from '../apps/lab.ts'

/** A Compose file whose one service has a volume, and writes nothing to it. */
export const IDLE_DB = JSON.stringify({
  services: {
    db: {
      image: 'busybox',
      init: true,
      command: 'sleep 1000d',
      volumes: ['db:/data'],
      deploy: { update_config: { monitor: '1s' } },
    },
  },
  volumes: { db: {} },
})

/** `runInOrder` runs steps until one fails. */
export async function runInOrder(
  t: Test,
  steps: Readonly<Record<string, (t: Test) => Promise<void>>>,
): Promise<void> {
  for (const [name, step] of Object.entries(steps)) if (t.passing()) await t.test(name, { timeout: 0 }, step)
}

/** `installBackup` returns when these machines have the extension, and fleet knows them. */
export async function installBackup(lab: Lab, machines: readonly string[], ...more: string[]): Promise<void> {
  await lab.orlop.shown(
    'extension',
    'install',
    'backup',
    ...more,
    ...machines.flatMap(name => ['--machine', name]),
  )
  await lab.untilListed(machines)
}

/** `backUp` makes a backup, and returns its number. */
export async function backUp(lab: Lab, app: string): Promise<number> {
  return (JSON.parse(await lab.said('backup', '--json', app)) as BackupRow).last!.number
}

/** `untilBackups` waits for a state of an app's backups. */
export async function untilBackups(
  lab: Lab,
  app: string,
  what: string,
  holds: (row: BackupRow, body: BackupsBody) => unknown,
): Promise<BackupRow> {
  for (let tries = 1; ; tries++) {
    const { out, err } = await lab.run('backups', '--json')
    const body = JSON.parse(out || '{"apps":[]}') as BackupsBody
    const row = body.apps.find(({ name }) => name === app)
    if (row !== undefined && holds(row, body)) return row
    if (tries >= 90) throw new Error(`${what}: not in time; last seen: ${out}${err}`)
    await new Promise(resolve => setTimeout(resolve, 10_000))
  }
}

/** `isBetween` checks a `TALLY`: no row is missing, no transaction is torn, and the last row is of the right time. */
export function isBetween(
  t: Test,
  [count, last, sum]: readonly number[],
  first: number,
  most: number,
  name: string,
): void {
  t.ok(
    count === last && sum === 0 && last! >= first && last! <= most,
    `${name}: ${count} rows to ${last}, of ${first} to ${most}; sum ${sum}`,
  )
}
