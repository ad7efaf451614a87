// The reboot window of this machine. A cloud-config sets it in a drop-in of locksmithd's unit, which only systemd reads.

import type { MachineFacts } from '#lib/apps/machines.ts'
import { runTool } from '#lib/host/run.ts'
import { systemClock as clock } from '#lib/time/host/clock.ts'
import { shownEnvironment } from '#lib/update-conf/host/environment.ts'
import { nextWindow, windowLeftMs } from '../../../locksmith/client.ts'
import { readUpdateConf } from './machine.ts'

const SYSTEMCTL_MS_MAX = 5_000
/** The dashboard asks for facts all the time, and each question to systemd starts a program. */
const KEPT_MS = 60_000

type WindowFacts = Pick<MachineFacts, 'rebootWindow' | 'windowLeftMs'>

/** `windowReader` returns the function that tells of the window. @param unit locksmithd's; undefined without systemd */
export function windowReader(root: string, unit: string | undefined): () => Promise<WindowFacts> {
  const systemctl = async (args: readonly string[]): Promise<string> =>
    (await runTool('systemctl', args, { timeoutMs: SYSTEMCTL_MS_MAX })).toString()
  let kept = { at: Number.NEGATIVE_INFINITY, variables: {} }
  return async () => {
    try {
      if (unit !== undefined && clock.now() - kept.at >= KEPT_MS)
        kept = { variables: await shownEnvironment(unit, systemctl), at: clock.now() }
      const [env, now] = [{ ...kept.variables, ...(await readUpdateConf(root)) }, new Date()]
      const [rebootWindow, leftMs] = [nextWindow(env, now), windowLeftMs(env, now)]
      return { ...(rebootWindow && { rebootWindow }), ...(leftMs !== undefined && { windowLeftMs: leftMs }) }
    } catch {
      // A window that cannot be read must not pass for none, which would allow an update at any hour.
      return { windowLeftMs: 0 }
    }
  }
}
