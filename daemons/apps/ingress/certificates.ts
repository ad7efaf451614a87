import { generateKeyPairSync } from 'node:crypto'
import { readCertificate } from '#lib/apps/ingress/pem.ts'
import { decodeRecord, encodeRecord, NO_ORDER, type Order } from '#lib/apps/ingress/records.ts'
import type { Wants } from '#lib/apps/ingress/wants.ts'
import type { KeyStore } from '#lib/etcd/store.ts'
import type { Clock } from '#lib/time/clock.ts'
import { KeyFolder } from '../store/folder.ts'
import type { Dns } from '../world.ts'
import {
  type Answer,
  answered,
  claimed,
  isDue,
  isWornOut,
  keptSeconds,
  type Request,
  thumbprintOf,
} from './renewal.ts'

const ACME_KEY = '/_orlop/acme'
/** No host has an underscore. */
const ACCOUNT = 'account_key'
/** An authority limits the certificates for a name, so one that has come is not given up at once. */
const WRITES_MAX = 30
const RETRY_MS = 5_000

export interface CertificatesOptions {
  keys: KeyStore
  clock: Clock
  /** The time of day, which certificates and other machines go by. */
  now(): number
  ask(request: Request): Promise<Answer>
  readiness?: Dns['readiness'] | undefined
  onChange(): void
  log(line: string): void
}

interface Account {
  key: string
  thumbprint: string
}

/** `Certificates` keeps the cluster's certificates from authorities in etcd, and renews them. */
export class Certificates {
  readonly folder: KeyFolder<Order | Account>
  readonly #options: CertificatesOptions
  /** The index of the invalid account key that was logged last. */
  #loggedIndex: number | undefined

  constructor(options: CertificatesOptions) {
    this.#options = options
    this.folder = new KeyFolder(ACME_KEY, { ...options, decode })
  }

  get account(): Account | undefined {
    return this.folder.values.get(ACCOUNT) as Account | undefined
  }

  get orders(): Map<string, Order> {
    return new Map([...this.folder.values].filter((pair): pair is [string, Order] => pair[0] !== ACCOUNT))
  }

  /** Makes the account key if there is none. Of several machines that try, one succeeds. */
  async makeAccount(): Promise<void> {
    if (this.account !== undefined) return
    const index = this.folder.indexes.get(ACCOUNT)
    // A CAA record or a raised rate limit may depend on the account, so only its owner replaces the key.
    if (index !== undefined) {
      if (index !== this.#loggedIndex)
        this.#options.log(
          `${ACME_KEY}/${ACCOUNT} in etcd is invalid, so no certificate is ordered; restore it, or delete it for a new account`,
        )
      this.#loggedIndex = index
      return
    }
    const { privateKey } = generateKeyPairSync('ec', { namedCurve: 'P-256' })
    await this.#write(ACCOUNT, `${privateKey.export({ type: 'pkcs8', format: 'pem' })}`)
  }

  /** Asks the authority about each host that is due and that no other machine has claimed. */
  async renew(hosts: () => Wants['hosts'], signal: AbortSignal): Promise<void> {
    const { now, ask, readiness, log } = this.#options
    for (const host of hosts().keys()) {
      const [source, account] = [hosts().get(host), this.account]
      if (signal.aborted || account === undefined || source === undefined || 'pem' in source) continue
      const before = (this.folder.values.get(host) as Order | undefined) ?? NO_ORDER
      const { isReady = true, changedAt } = readiness?.(host) ?? {}
      // New records count like a deploy. No app has a dot in its name.
      const deploys = { ...source.deploys, ...(changedAt && { '.dns': changedAt }) }
      if (!isReady || !isDue(before, source.url, now(), deploys)) continue
      const order = claimed(before, source.url, now(), deploys, host)
      const index = await this.#write(host, encodeRecord(order), keptSeconds(order, now()))
      if (index === undefined) continue
      const pem = isWornOut(order, now()) ? '' : order.pem
      const answer = await ask({ host, url: source.url, accountKey: account.key, pem })
      if (answer.why !== undefined) log(`${host}: no certificate: ${answer.why}`)
      if (answer.pem !== undefined) log(`${host}: got a certificate`)
      const { orders } = this
      const failing = [...hosts().keys()].filter(other => other !== host && orders.get(other)?.failures)
      await this.#keep(host, answered(order, answer, now(), failing.length), index, signal)
    }
  }

  async #keep(host: string, order: Order, prevIndex: number, signal: AbortSignal): Promise<void> {
    const { now, clock } = this.#options
    for (let tries = 1; ; tries++) {
      try {
        await this.folder.write(host, encodeRecord(order), {
          prevIndex,
          ttlSeconds: keptSeconds(order, now()),
        })
        return
      } catch (error) {
        if (tries >= WRITES_MAX || signal.aborted) throw error
        await clock.sleep(RETRY_MS, signal)
      }
    }
  }

  /** Writes only if the key is as the copy has it. */
  #write(name: string, text: string, ttlSeconds = 0): Promise<number | undefined> {
    const prevIndex = this.folder.indexes.get(name)
    return this.folder.write(name, text, {
      ttlSeconds,
      ...(prevIndex ? { prevIndex } : { prevExist: false }),
    })
  }
}

/** An order that cannot be read is replaced, since its host has no HTTPS until then. */
function decode(text: string, name: string): Order | Account | undefined {
  try {
    if (name === ACCOUNT) return { key: text, thumbprint: thumbprintOf(text) }
    const order = decodeRecord(text, NO_ORDER)
    return order?.pem ? { ...order, pem: readCertificate(name, order.pem).pem } : order
  } catch {
    return undefined
  }
}
