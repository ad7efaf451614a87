import { uncovered } from '#lib/apps/backup/plan.ts'
import { policyOf } from '#lib/apps/backup/settings.ts'
import { BACKUPS_PATH } from '#lib/apps/backup/shapes.ts'
import { backupsOf } from '#lib/apps/backup/status.ts'
import { isThere } from '#lib/host/files.ts'
import { systemClock as clock } from '#lib/time/host/clock.ts'
import { dispatch, type Route } from '../../api/host/server.ts'
import type { Backups, Watcher } from '../../world.ts'
import type { Neighbours } from './context.ts'
import { BackupRecords } from './records.ts'

const POLLS_PER_MINUTE = 6
const NO_EXTENSION = "its data is not backed up. Add backup to coreos.extensions in the machines' user-data"

/** `openBackupParts` loads the code of backups once this machine has their extension, or is asked about them. */
export async function openBackupParts(
  neighbours: Neighbours,
): Promise<Watcher & Backups & { routes: Route[]; records: BackupRecords }> {
  const { root, keys, tools, minuteMs, log, signal } = neighbours
  const records = new BackupRecords({ keys, path: `${root}/var/lib/appd/backup/records.json`, log })
  await records.open(signal)
  const context = { ...neighbours, records }
  let engine: Promise<{ routes: Route[]; run(): Promise<void> }> | undefined
  const load = () => {
    engine ??= import('./engine.ts').then(({ openEngine }) => openEngine(context))
    return engine
  }
  void (async () => {
    while (!signal.aborted && !(await isThere(tools.marker)))
      await clock.sleep(minuteMs / POLLS_PER_MINUTE, signal)
    if (!signal.aborted) await (await load()).run()
  })()
  const answer: Route['answer'] = async exchange => await dispatch((await load()).routes, exchange)
  const patterns = [BACKUPS_PATH, `${BACKUPS_PATH}/**`, '/v1/repositories/**']
  return {
    records,
    routes: [
      {
        method: 'POST',
        path: `${BACKUPS_PATH}/snapshots`,
        answer: async exchange => await (await import('./pausing.ts')).answerSnapshots(context, exchange),
      },
      ...patterns.flatMap(path =>
        ['GET', 'HEAD', 'POST', 'DELETE'].map(method => ({ method, path, answer })),
      ),
    ],
    isWanted: () => records.get('settings')?.offsite !== undefined || (records.isFresh ? false : undefined),
    onChange: listener => records.onChange(listener),
    isOn: app =>
      records.get(`home.${app}`) !== undefined && policyOf(records.get('settings'), app).everyMs !== 0,
    async notesFor(app, revision) {
      if (records.get(`home.${revision.app}`) === undefined && !(await isThere(tools.marker)))
        return [NO_EXTENSION]
      return [
        ...uncovered(revision).map(key => `${key} is not backed up, because it is not data on the home`),
        ...(await (await import('./pausing.ts')).pauseNotes(context, app, revision)),
      ]
    },
    describe: apps => records.get('settings') && backupsOf(records, apps, minuteMs, Date.now()),
  }
}
