import type { Home } from '#lib/apps/head.ts'
import type { KeyStore } from '#lib/etcd/store.ts'
import { systemClock as clock } from '#lib/time/host/clock.ts'
import type { Route } from '../../api/host/server.ts'
import type { AppStore } from '../../store/store.ts'
import type { Units } from '../../units/host/units.ts'
import type { Fleet, Jobs } from '../../world.ts'
import { Scheduler } from '../scheduler.ts'
import { JobStore } from '../store.ts'
import { jobRoutes } from './routes.ts'

interface Dependencies {
  machine: Home
  keys: KeyStore
  store: AppStore
  fleet: Fleet
  units: Units
  isTrial(): boolean | undefined
  log(line: string): void
}

/** `openJobs` joins the records of jobs with their routes and the scheduler. */
export function openJobs(
  dependencies: Dependencies,
  signal: AbortSignal,
): Jobs & { routes: Route[]; schedule(isLeading: () => boolean): Promise<void> } {
  const jobs = new JobStore({ keys: dependencies.keys, clock, signal })
  return {
    routes: jobRoutes({ ...dependencies, jobs }),
    schedule: isLeading =>
      new Scheduler({ ...dependencies, jobs, isLeading, clock, now: Date.now }).run(signal),
    async readyFor(apps) {
      if (apps.some(({ head, revisions }) => revisions.get(head.target)?.jobs)) await jobs.listed()
    },
    async stopped({ name: app, head, revisions }) {
      const names = revisions.get(head.target)?.jobs?.map(({ name }) => name) ?? []
      if (names.length > 0) await jobs.listed()
      return names.filter(name => {
        const record = jobs.recordOf(app, name)
        return typeof record === 'object' && record.isPaused && record.pausedDuring === undefined
      })
    },
    view: () => ({
      recordOf: (app, job) => jobs.recordOf(app, job),
      isTrial: dependencies.isTrial() === true,
    }),
    onChange: listener => jobs.onChange(listener),
  }
}
