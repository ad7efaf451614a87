import { rm } from 'node:fs/promises'
import { replaceFile } from '#lib/host/durable.ts'
import { systemClock as clock } from '#lib/time/host/clock.ts'
import { troublesOf } from '#lib/troubles/troubles.ts'
import { metricsText } from '../metrics.ts'
import { Complaints, Duty, LOOKS_PER_MINUTE, METRICS_FILE, type Neighbours, type Place } from './common.ts'
import type { Observer } from './observer.ts'

/** The file goes within a sixth of a poll's interval of the lease's end, also while a poll hangs. */
const LEASE_CHECKS_PER_POLL = 6

/**
 * `exportMetrics` keeps the cluster's figures in node-exporter's folder, on one machine. It has a lease of its own,
 * because the sender of alerts may lack the extension.
 */
export async function exportMetrics(
  neighbours: Neighbours,
  around: Place,
  observer: Observer,
  signal: AbortSignal,
): Promise<void> {
  const duty = new Duty('metrics', neighbours, around)
  const [path, pollMs] = [around.root + METRICS_FILE, around.roundMs / LOOKS_PER_MINUTE]
  const complaints = new Complaints('metrics', around.log)
  const remove = (): Promise<void> => rm(path, { force: true }).catch(() => {})
  const write = async (): Promise<void> => {
    const seen = await observer.look()
    if (duty.lease.isHeld && !signal.aborted)
      await replaceFile(path, metricsText(seen, troublesOf(seen, Date.now())))
  }
  const writing = async (): Promise<void> => {
    for (; !signal.aborted; await clock.sleep(pollMs, signal)) {
      if (!duty.lease.isHeld || (await complaints.guard(write))) continue
      await remove()
      duty.stepDown()
    }
  }
  const clearing = async (): Promise<void> => {
    for (; !signal.aborted; await clock.sleep(pollMs / LEASE_CHECKS_PER_POLL, signal))
      if (!duty.lease.isHeld) await remove()
  }
  await Promise.all([duty.run(signal), writing(), clearing()])
  await remove()
}
