/*
 * The routes of appd for jobs (docs/protocols/apps-rollout.md, "Timed jobs").
 *
 *   POST /v1/apps/APP/jobs/JOB/run     AskedBody
 *   POST /v1/apps/APP/jobs/JOB/stop    {}; with `?with=app` the next deploy starts it again
 *   POST /v1/apps/APP/jobs/JOB/start   {}
 *   POST /v1/units/UNIT/claim          {token}, lines to {}; for appctl, on the unix socket only
 */

import type { Job } from '../revision.ts'
import type { InstanceBody } from '../shapes.ts'
import type { JobRecord, Run } from './record.ts'

/** The line with which a run's unit marks its start begins like this. */
export const RUN_BEGINS = 'orlop: starting the run '

/** `JobBody` is a job of the target. Times are in milliseconds since 1970. */
export interface JobBody extends Job, Pick<JobRecord, 'askedAt' | 'failure'> {
  image: string
  /** As in `ServiceBody`. */
  root?: string[]
  /** Its label `orlop.timeout`. */
  timeoutMs?: number
  /** The next time that gets a run. It is in the past while the job waits. */
  next?: number
  /** The last time that was taken. */
  taken?: number
  /** `trial` means that the cluster is a trial of `recover`. */
  pausedBy?: 'stop' | 'trial'
  /** No run can start until then, such as `the roll-out`. */
  waitsFor?: string
  /** Its record in etcd is damaged, or of a newer release, so it does not run. */
  isUnreadable?: true
  /** The last five, and the times without a run between them; the oldest first. The last may be in progress. */
  runs: Run[]
  instances: InstanceBody[]
}

/** `AskedBody` names the run that was added: it will have this `askedAt`. */
export interface AskedBody {
  askedAt: number
}
