// The builder's report, as this machine reads it.

import { rmSync } from 'node:fs'
import { noticeLine } from '#lib/alerts/text.ts'
import { FACTS_MS_MAX, type MachinesBody } from '#lib/apps/machines.ts'
import { ErrorCode, hasCode } from '#lib/etcd/errors.ts'
import type { KeyStore } from '#lib/etcd/store.ts'
import { decodeReport } from '#lib/fixes/codec.ts'
import { overdueFixes } from '#lib/fixes/judge.ts'
import { REPORT_KEY } from '#lib/fixes/report.ts'
import { replaceFile } from '#lib/host/durable.ts'
import { systemClock as clock } from '#lib/time/host/clock.ts'
import { stopTrouble } from '#lib/troubles/fixes.ts'

/** /etc/profile prints it, so that a login needs neither Node nor etcd. */
const LOGIN_FILE = '/run/appd-fixes'
/** A cluster seldom gains a builder. */
const NO_BUILDER_ROUNDS = 10

type Keys = Pick<KeyStore, 'get'>

/** `readReport` returns undefined in a cluster without a builder. */
export async function readReport(keys: Keys): Promise<MachinesBody['report']> {
  try {
    const { node } = await keys.get(REPORT_KEY, {}, AbortSignal.timeout(FACTS_MS_MAX))
    const report = decodeReport(node.value)
    delete report?.memory
    return report ?? 'unreadable'
  } catch (error) {
    // A user of etcd that may not read the key could not have been given a builder either.
    if (hasCode(error, ErrorCode.keyNotFound) || hasCode(error, ErrorCode.unauthorized)) return undefined
    throw error
  }
}

/** `fixesWarning` says in one line why fixes do not arrive. It asks for versions only if one could make a fix overdue. */
export async function fixesWarning(
  report: MachinesBody['report'],
  versions: () => Promise<string[]>,
): Promise<string | undefined> {
  const now = Date.now()
  const mayBeOverdue = typeof report === 'object' && overdueFixes(report, [''], now).length > 0
  const trouble = stopTrouble(report, mayBeOverdue ? await versions() : [], now)
  return trouble && `warning: ${noticeLine({ ...trouble, level: 'warn', since: now }, now)}`
}

/**
 * `keepLoginWarning` keeps the warning in a file until the signal aborts. It judges this machine's version alone, or
 * each machine would ask all others for ever.
 */
export async function keepLoginWarning(
  { keys, version }: { keys: Keys; version(): Promise<string> },
  { root, roundMs }: { root: string; roundMs: number },
  signal: AbortSignal,
): Promise<void> {
  const path = root + LOGIN_FILE
  const forget = (): void => rmSync(path, { force: true })
  signal.addEventListener('abort', forget)
  while (!signal.aborted) {
    let rounds = 1
    try {
      const report = await readReport(keys)
      if (report === undefined) rounds = NO_BUILDER_ROUNDS
      const warning = await fixesWarning(report, async () => [await version()])
      if (warning !== undefined) await replaceFile(path, `${warning}\n`)
      if (warning === undefined || signal.aborted) forget()
    } catch {
      // The store of apps reports an etcd that is away. An old warning may be untrue by now.
      forget()
    }
    await clock.sleep(rounds * roundMs, signal)
  }
}
