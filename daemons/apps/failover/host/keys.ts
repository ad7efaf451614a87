// The keys below /_orlop/failover: docs/protocols/apps-failover.md, "Keys".

import {
  decodeLease,
  decodeReadiness,
  encodeFailover,
  type HomeLease,
  type Readiness,
  type StoredLease,
} from '#lib/apps/failover/lease.ts'
import type { KeyStore } from '#lib/etcd/store.ts'
import { decodeMachine } from '#lib/fleet/registry/codec.ts'
import { systemClock as clock } from '#lib/time/host/clock.ts'
import { readKey } from '../../alerts/host/keys.ts'
import { isOvertaken } from '../../store/changes.ts'
import { KeyFolder } from '../../store/folder.ts'

const FAILOVER_KEY = '/_orlop/failover'
const REQUEST_MS_MAX = 20_000
/** The backup machine reports each minute. */
const READINESS_MINUTES = 3

/** `FailoverKeys` reads and writes the keys, and keeps a watched copy of them. */
export class FailoverKeys {
  readonly #keys: KeyStore
  readonly #minuteMs: number
  readonly #folder: KeyFolder<HomeLease | Readiness>

  constructor(keys: KeyStore, minuteMs: number) {
    this.#keys = keys
    this.#minuteMs = minuteMs
    const decode = (text: string, name: string) =>
      (name.startsWith('lease.') ? decodeLease : decodeReadiness)(text)
    this.#folder = new KeyFolder(FAILOVER_KEY, { keys, clock, decode, onChange: () => {} })
  }

  get isFresh(): boolean {
    return this.#folder.isFresh
  }

  run(signal: AbortSignal): Promise<void> {
    return this.#folder.run(signal)
  }

  /** Names the apps that have a lease. */
  apps(): string[] {
    return [...this.#folder.indexes.keys()].flatMap(name => /^lease\.(.+)/.exec(name)?.[1] ?? [])
  }

  knownLease(app: string): StoredLease {
    const { indexes, values } = this.#folder
    return {
      index: indexes.get(`lease.${app}`) ?? 0,
      lease: values.get(`lease.${app}`) as HomeLease | undefined,
    }
  }

  knownReadiness(app: string): Readiness | undefined {
    return this.#folder.values.get(`readiness.${app}`) as Readiness | undefined
  }

  async readLease(app: string): Promise<StoredLease> {
    const { text, index } = await readKey(this.#keys, `${FAILOVER_KEY}/lease.${app}`)
    return { index, lease: decodeLease(text) }
  }

  async writeLease(
    app: string,
    { index }: StoredLease,
    lease: HomeLease | undefined,
  ): Promise<number | undefined> {
    const [key, late] = [`${FAILOVER_KEY}/lease.${app}`, AbortSignal.timeout(REQUEST_MS_MAX)]
    const writing =
      lease === undefined
        ? this.#keys.delete(key, { prevIndex: index }, late)
        : this.#keys.set(
            key,
            encodeFailover(lease),
            index === 0 ? { prevExist: false } : { prevIndex: index },
            late,
          )
    return await writing.then(
      ({ node }) => node.modifiedIndex,
      error => (isOvertaken(error) ? undefined : Promise.reject(error)),
    )
  }

  async report(app: string, readiness: Readiness): Promise<void> {
    const ttlSeconds = Math.ceil((READINESS_MINUTES * this.#minuteMs) / 1000)
    await this.#folder.write(`readiness.${app}`, encodeFailover(readiness), { ttlSeconds })
  }

  /** fleet's API does not have the boot, so it is read from fleet's key. */
  async bootOf(fleetPrefix: string, machineId: string): Promise<string | undefined> {
    const { text } = await readKey(
      this.#keys,
      `${fleetPrefix.replace(/\/$/, '')}/machines/${machineId}/object`,
    )
    return decodeMachine(machineId, text, new Map())?.boot.split('/')[0] || undefined
  }
}
