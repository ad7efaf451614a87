// The routes for jobs: #lib/apps/jobs/shapes.ts lists them.

import type { Head, Home } from '#lib/apps/head.ts'
import { requireManual, withAsked, withStart, withStop } from '#lib/apps/jobs/orders.ts'
import type { JobRecord } from '#lib/apps/jobs/record.ts'
import { type AskedBody, RUN_BEGINS } from '#lib/apps/jobs/shapes.ts'
import { runName } from '#lib/apps/jobs/status.ts'
import { instanceOf, isAppName } from '#lib/apps/names.ts'
import { runningOf } from '#lib/apps/plan/plan.ts'
import type { Job } from '#lib/apps/revision.ts'
import { fieldsOf } from '#lib/object.ts'
import type { Route } from '../../api/host/server.ts'
import { Refusal } from '../../api/refusal.ts'
import type { AppStore } from '../../store/store.ts'
import type { Units } from '../../units/host/units.ts'
import { claimRun } from '../claim.ts'
import type { JobStore } from '../store.ts'

interface Parts {
  machine: Home
  store: Pick<AppStore, 'read'>
  jobs: JobStore
  units: Pick<Units, 'create'>
}

/** `jobRoutes` serves `fleetctl run`, `stop` and `start` for jobs, and `appctl claim`. */
export function jobRoutes({ machine, store, jobs, units }: Parts): Route[] {
  const order = (
    verb: string,
    changed: (record: JobRecord, now: number, job: Job, withApp?: Head) => JobRecord,
  ): Route => ({
    method: 'POST',
    path: `/v1/apps/*/jobs/*/${verb}`,
    async answer(exchange, appName, name) {
      const app = isAppName(appName!) ? await store.read(appName!) : undefined
      const job = runningOf(app)?.jobs?.find(one => one.name === name)
      if (app === undefined || job === undefined || app.head.phase === 'removing')
        throw new Refusal(404, 'the running revision has no such job', 'see fleetctl apps')
      const now = Date.now()
      await jobs.change(app.name, job.name, record =>
        changed(record, now, job, exchange.query.get('with') === 'app' ? app.head : undefined),
      )
      exchange.send(verb === 'run' ? ({ askedAt: now } satisfies AskedBody) : {})
    },
  })
  return [
    order('run', (record, now, job) => {
      requireManual(job)
      return withAsked(record, job.name, now)
    }),
    order('stop', (record, now, _, withApp) => withStop(record, now, withApp)),
    order('start', withStart),
    {
      method: 'POST',
      path: '/v1/units/*/claim',
      isLocal: true,
      async answer(exchange, unit) {
        const { token } = fieldsOf(await exchange.json())
        if (typeof token !== 'string' || instanceOf(unit!) === undefined)
          throw new Refusal(400, 'the request needs the unit of a run, and a token')
        await exchange.lines(async progress => {
          const create = () => units.create(unit!, progress, exchange.signal)
          const run = await claimRun(jobs, { unit: unit!, machine, token }, Date.now, create)
          progress(`${RUN_BEGINS}of ${runName(run, 0)}`)
          return {}
        })
      },
    },
  ]
}
