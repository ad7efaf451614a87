import { once } from 'node:events'
import { rm } from 'node:fs/promises'
import { connect, createServer } from 'node:net'
import { text } from 'node:stream/consumers'
import { setTimeout as pause } from 'node:timers/promises'
import { errorCode, UserError } from '#lib/errors.ts'
import { replaceFile } from '#lib/host/durable.ts'
import { isThere, namesIn, readIfThere } from '#lib/host/files.ts'
import { thisMachine } from '#lib/host/machine-id.ts'
import { tryTool } from '#lib/host/run.ts'
import { printable } from '#lib/printable.ts'
import type { Layout, ProxyConfig } from '../config.ts'
import type { Stats } from '../counters.ts'
import { commandsBetween, needsReload } from '../live.ts'

const ANSWER_MS_MAX = 60_000
const DEAF_MS_MAX = 30_000
const POLL_MS = 200
const REASON_LENGTH_MAX = 300
const NAME = 'haproxy.cfg'

/** `ProxyPlace` says where a machine has the parts of the extension. */
export interface ProxyPlace extends Layout {
  haproxy: string
  uacme: string
  /** uacme's hook. The extension is installed if this file exists. */
  hook: string
  /** The socket of HAProxy's master process. */
  master: string
  /** Starts or stops HAProxy, and returns when that is done. @throws UserError */
  control(verb: 'restart' | 'stop'): Promise<void>
}

/** `HAProxy` gives configurations to this machine's proxy. */
export class HAProxy {
  beforeReload: () => Promise<void> = async () => {}
  readonly #place: ProxyPlace

  constructor(place: ProxyPlace) {
    this.#place = place
  }

  isInstalled(): Promise<boolean> {
    return isThere(this.#place.hook)
  }

  /** Returns the configuration of the running proxy, or undefined if none runs. */
  async running(): Promise<string | undefined> {
    const config = await readIfThere(`${this.#place.folder}/${NAME}`)
    return config !== undefined && (await this.#ask('show version')) !== undefined ? `${config}` : undefined
  }

  /** Returns why HAProxy refuses a configuration, or `''`. */
  async check({ text, files }: ProxyConfig): Promise<string> {
    const { folder, haproxy } = this.#place
    await this.#provide(files)
    await this.#write('next.cfg', text)
    const { status, stderr } = await tryTool(haproxy, ['-c', '-f', `${folder}/next.cfg`], {
      timeoutMs: ANSWER_MS_MAX,
    })
    return status === 0 ? '' : reasonIn(stderr)
  }

  /**
   * Puts a checked configuration to use. Open connections stay with the process that has them.
   *
   * @param before the result of `running`
   * @throws UserError; a running proxy then goes on as before
   */
  async load({ text, files }: ProxyConfig, before: string | undefined): Promise<void> {
    await this.#provide(files)
    await this.#write(NAME, text)
    if (before === undefined) await this.#place.control('restart')
    else if (!(await this.#tell(commandsBetween(before, text))) || needsReload(before, text)) {
      await this.beforeReload()
      const answer = (await this.#ask('reload')) ?? ''
      if (!answer.startsWith('Success=1')) {
        await this.#write(NAME, before)
        throw new UserError(reasonIn(answer))
      }
    }
    await this.#keepOnly([NAME, ...files.keys()])
  }

  /** Stops the proxy, and deletes its keys. */
  async remove(): Promise<void> {
    if ((await namesIn(this.#place.folder)).length === 0) return
    // Without its configuration the proxy gives load balancers no notice, which would hold up the next route.
    await rm(`${this.#place.folder}/${NAME}`, { force: true })
    await this.stop()
    await this.#keepOnly([])
  }

  /** Returns when the proxy has failed its health path for a while, and has finished its requests. */
  async stop(): Promise<void> {
    if (await this.isInstalled()) await this.#place.control('stop')
  }

  /** Returns the counters of the backends, also from the earlier workers that still serve. @throws UserError */
  async stats(): Promise<Stats> {
    const stats = new Map<string, string | undefined>()
    for (const pid of await this.#workers())
      stats.set(pid, await this.#ask(`@!${pid} show stat -1 2 -1`).catch(() => undefined))
    return stats
  }

  /** The newest comes first. */
  async #workers(): Promise<string[]> {
    const listing = await this.#ask('show proc')
    // A master that closes the connection for a reload has not lost its workers.
    if (listing === '') throw new UserError('HAProxy does not list its processes')
    return [...(listing ?? '').matchAll(/^(\d+) +worker /gm)].map(([, pid]) => pid!)
  }

  /** Sends commands to all workers, since requests also wait in earlier ones. Tells whether the newest took them. */
  async #tell(batches: readonly string[][]): Promise<boolean> {
    if (batches.length === 0) return true
    const answers: (string | undefined)[] = []
    for (const pid of await this.#workers().catch(() => [])) {
      const lines = batches.map(commands => commands.map(command => `@!${pid} ${command}`).join('; '))
      for (const line of lines) answers.push(await this.#ask(line).catch(() => undefined))
    }
    return batches.every((_, at) => answers[at]?.trim() === '')
  }

  async #provide(files: ProxyConfig['files']): Promise<void> {
    const present = new Set(await namesIn(this.#place.folder))
    for (const [name, text] of files) if (!present.has(name)) await this.#write(name, text)
  }

  #write(name: string, text: string): Promise<void> {
    return replaceFile(`${this.#place.folder}/${name}`, text, { mode: 0o640 })
  }

  async #keepOnly(names: readonly string[]): Promise<void> {
    const { folder } = this.#place
    for (const name of await namesIn(folder)) if (!names.includes(name)) await rm(`${folder}/${name}`)
  }

  /**
   * Returns undefined if the master is gone. After a start and after each reload it re-executes itself, and refuses
   * connections meanwhile. It must not be taken for dead then, since its own ports would look held by another program.
   */
  async #ask(command: string): Promise<string | undefined> {
    for (const endAt = performance.now() + DEAF_MS_MAX; ; await pause(POLL_MS)) {
      const socket = connect({ path: this.#place.master, timeout: ANSWER_MS_MAX })
      socket.on('timeout', () => socket.destroy(new Error('it is silent'))).end(`${command}\n`)
      try {
        return await text(socket)
      } catch (error) {
        // systemd removes the socket of a service that has ended.
        if (errorCode(error) === 'ENOENT') return undefined
        if (!['ECONNREFUSED', 'ECONNRESET', 'EPIPE'].includes(errorCode(error) ?? ''))
          throw new UserError(
            `HAProxy does not answer (${(error as Error).message})`,
            `see fleetctl ssh ${thisMachine()} journalctl -u ingress`,
          )
        if (performance.now() > endAt) return undefined
      }
    }
  }
}

/**
 * `tryPort` tells whether a socket can be had. HAProxy must never be asked for one that cannot: it would pause all its
 * other ports while it tries, and then refuse the whole configuration.
 */
export async function tryPort(host: string, port: number): Promise<'free' | 'held' | 'absent'> {
  const server = createServer(socket => socket.destroy())
  try {
    await once(server.listen({ host, port, ipv6Only: host === '::' }), 'listening')
  } catch (error) {
    return ['EADDRINUSE', 'EACCES'].includes(errorCode(error) ?? '') ? 'held' : 'absent'
  }
  await once(server.close(), 'close')
  return 'free'
}

function reasonIn(output: string): string {
  const alert = /^\[ALERT\][^:]*: (?:config : )?(?:parsing )?(?:\[[^\]]*\] ?: )?(.*)/m.exec(output)?.[1]
  // The line and the files are ours, and would push the reason out.
  const reason = alert?.replace(/^'bind .* in file '[^']*' : /, '').replaceAll(/ '\/[^']*'/g, '')
  return printable((reason ?? 'HAProxy gives no reason').slice(0, REASON_LENGTH_MAX))
}
