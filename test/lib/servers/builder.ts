// A machine that builds, for single nightly runs. Its releases, keys and channel are real, and each call is a step that can fail.

import { mkdtempSync, readdirSync } from 'node:fs'
import { join } from 'node:path'
import type { Test } from 'tap'
import type { Report } from '#lib/fixes/report.ts'
import { silent } from '#lib/progress.ts'
import { Releases } from '../../../build/cluster/host/releases.ts'
import type { GroupStatus } from '../../../build/cluster/nightly/decide.ts'
import { type NightlyIo, type Outcome, runNight } from '../../../build/cluster/nightly/host/night.ts'
import type { Order } from '../../../build/cluster/order.ts'
import type { Cast, Rehearsal } from '../../../build/refresh/host/rehearse.ts'
import { openKeys } from '../../../build/release/host/keeper.ts'
import { Passphrases } from '../../../build/release/host/passphrase.ts'
import { DAY_MS } from '../../../build/release/time.ts'
import { temporaryFolder } from '../../cli/lib/folder.ts'
import { MadeUpDebian } from '../../refresh/debian.ts'
import { FAST } from '../../refresh/year.ts'

/** `openPlace` makes a folder with keys, which several builders share. */
export async function openPlace(t: Test): Promise<{ top: string; keys: string }> {
  const top = await temporaryFolder(t, FAST, 'orlop-night-')
  return { top, keys: (await openKeys(join(top, 'keys'))).folder }
}

/** `Builder` has its releases, its report, and an update server. */
export class Builder {
  readonly path: string
  readonly plan: ConstructorParameters<typeof Releases>[0]
  readonly releases: Releases
  readonly debian: MadeUpDebian
  readonly order = {
    name: 'core-01',
    stamp: 'first',
    patienceMs: DAY_MS,
    orlop: { version: '0.5.0', date: 0 },
  } as Order
  readonly stop = new AbortController()
  /** The roll-outs that it has started. */
  readonly targets: string[] = []
  fleet: GroupStatus = { running: [], rollout: undefined }
  report: Report | undefined
  verdict: Rehearsal = { kind: 'passed' }
  judge = async (_: Cast): Promise<Rehearsal> => this.verdict
  /** Its last rehearsal. */
  cast: Cast | undefined
  /** The calls of the last run. */
  steps: string[] = []

  constructor({ top, keys }: { top: string; keys: string }, nowMs: number) {
    this.path = mkdtempSync(join(top, 'releases-'))
    this.plan = { keys, history: [], shown: String, settings: { id: '', variant: 'default', extensions: [] } }
    this.releases = new Releases(this.plan, new Passphrases(undefined, undefined), silent, {
      keys,
      path: this.path,
    })
    this.debian = new MadeUpDebian(nowMs)
  }

  /** @param before runs before each step, and may throw */
  async night(before: (step: string, index: number) => unknown = () => {}): Promise<Outcome> {
    this.steps = []
    const traced = <T extends object>(target: T): T =>
      new Proxy(target, {
        get: (_, name: string) => {
          const value = target[name as keyof T]
          if (typeof value !== 'function' || name === 'note') return value
          return async (...words: unknown[]) => {
            await before(name, this.steps.push(name) - 1)
            return await value.apply(target, words)
          }
        },
      })
    const works: NightlyIo = {
      releases: traced(this.releases),
      signal: this.stop.signal,
      note: () => {},
      builder: this.debian.builder,
      rehearse: async cast => {
        this.cast = cast
        return await this.judge(cast)
      },
      fleet: async () => structuredClone(this.fleet),
      rollOut: async version => {
        this.targets.push(version)
        this.fleet.rollout = { version, state: 'running' }
      },
      readReport: async () => structuredClone(this.report),
      writeReport: async report => {
        this.report = structuredClone(report)
      },
      freeBytes: async () => 9e9,
      emptyCache: async () => {},
    }
    return await runNight(this.order, traced(works))
  }

  /** Returns the releases on the disk, those in the channel, and the roll-outs that were started. */
  async state(): Promise<string[][]> {
    return [readdirSync(join(this.path, 'release/amd64')).sort(), await this.releases.offered(), this.targets]
  }
}
