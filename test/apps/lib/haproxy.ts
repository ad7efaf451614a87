// One of Debian's HAProxy on the loopback, with the configuration that appd would write, and no appd.

import { type ChildProcess, spawn } from 'node:child_process'
import type { Socket } from 'node:dgram'
import { mkdtemp, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import type { Wants } from '#lib/apps/ingress/wants.ts'
import { configOf, listenersOf } from '../../../daemons/apps/ingress/config.ts'
import { findIngress, serveNames } from '../../compat/lib/ingress.ts'
import { until } from '../../fleet/lib/live.ts'
import { patience } from '../../lib/pace.ts'
import { freeWebOffset, ProxyLog, visit } from './proxies.ts'

/** The address of the proxy, and of every instance. */
export const HOST = '127.0.0.1'

export interface ProxyOptions {
  /** The first route must be plain, and answer 200. */
  wants: Pick<Wants, 'routes' | 'ports'>
  certificates?: ReadonlyMap<string, string>
  /** Gives the instances of a name another address than `HOST`. */
  addressOf?: (name: string) => string
  timeFactor?: number
  env?: NodeJS.ProcessEnv
  /** Writes the configuration instead of this checkout's code. */
  write?: typeof configOf
}

/** `LoneProxy` is a running HAProxy with its name server and its log. */
export class LoneProxy {
  readonly log: ProxyLog
  /** It is added to 80 and 443. */
  readonly offset: number
  readonly #folder: string
  readonly #names: Socket
  #child: ChildProcess | undefined

  private constructor(folder: string, offset: number, log: ProxyLog, names: Socket) {
    this.#folder = folder
    this.offset = offset
    this.log = log
    this.#names = names
  }

  /** Returns when the first route answers. */
  static async start(options: ProxyOptions): Promise<LoneProxy> {
    const folder = await mkdtemp(join(tmpdir(), 'orlop-proxy-'))
    const names = await serveNames(name => [options.addressOf?.(name) ?? HOST])
    const proxy = new LoneProxy(folder, await freeWebOffset(), await ProxyLog.open(), names)
    await proxy.#run(options).catch(async error => {
      await proxy.close()
      throw error
    })
    return proxy
  }

  /** Stops the process during `work`, so that it finds all new connections at once, as a busy one does. */
  async stalled<T>(work: () => Promise<T>): Promise<T> {
    this.#child!.kill('SIGSTOP')
    return work().finally(() => this.#child!.kill('SIGCONT'))
  }

  async close(): Promise<void> {
    this.#child?.kill()
    this.#names.close()
    this.log.close()
    await rm(this.#folder, { recursive: true })
  }

  async #run({ wants, certificates = new Map(), timeFactor = 1, env, write = configOf }: ProxyOptions) {
    const folder = this.#folder
    const layout = {
      folder,
      nameServer: `${HOST}:${this.#names.address().port}`,
      addresses: [HOST],
      webOffset: this.offset,
      timeFactor,
      logSocket: this.log.address,
    }
    const listeners = listenersOf({ ...wants, hosts: new Map() }, layout)
    const config = write({ routes: wants.routes, listeners, certificates, thumbprint: '' }, layout)
    for (const [name, text] of [...config.files, ['haproxy.cfg', config.text] as const])
      await writeFile(`${folder}/${name}`, text)
    const child = spawn(`${await findIngress()}/haproxy`, ['-f', `${folder}/haproxy.cfg`], {
      env: { ...process.env, ...env },
    })
    this.#child = child
    const errors = text(child.stderr)
    await until(async () => {
      if (child.exitCode !== null) throw new Error(await errors)
      const first = await visit(`http://${wants.routes[0]!.host}/`, HOST, this.offset + 80).catch(() => {})
      return first?.status === 200
    }, patience(20_000))
  }
}
