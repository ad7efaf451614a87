import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { freePort } from '../bench/etcd/host/stage.ts'
import { openOriginals } from '../compat/lib/programs.ts'
import { until } from '../fleet/lib/live.ts'

export interface NtfyMessage {
  title: string
  message: string
  /** 4 is `high`, and 3 or none is `default`. */
  priority?: number
}

/** `Ntfy` is Debian's ntfy. It keeps its messages through `stop` and `resume`. */
export class Ntfy {
  readonly host: string
  readonly port: number
  readonly #folder: string
  #child: ChildProcess | undefined

  private constructor(host: string, port: number, folder: string) {
    this.host = host
    this.port = port
    this.#folder = folder
  }

  /** Returns when it answers. Without a port it takes a free one. */
  static async start({ host = '127.0.0.1', port = 0 } = {}): Promise<Ntfy> {
    const ntfy = new Ntfy(host, port || (await freePort()), await mkdtemp(join(tmpdir(), 'ntfy-')))
    await ntfy.resume()
    return ntfy
  }

  /** A guest reaches the server by another `host`. */
  url(topic: string, host = this.host): string {
    return `http://${host}:${this.port}/${topic}`
  }

  /** Returns all messages of a topic so far, the oldest first. */
  async messages(topic: string): Promise<NtfyMessage[]> {
    const answer = await fetch(`${this.url(topic)}/json?poll=1`)
    if (!answer.ok) throw new Error(`ntfy answers with status ${answer.status}`)
    const lines = (await answer.text()).split('\n').filter(line => line !== '')
    return lines.map(line => JSON.parse(line))
  }

  /** Waits for a message that matches, and returns all so far. */
  async awaitMessage(topic: string, pattern: RegExp, maxMs = 60_000): Promise<NtfyMessage[]> {
    let all: NtfyMessage[] = []
    await until(async () => {
      all = await this.messages(topic)
      return all.some(({ message }) => pattern.test(message))
    }, maxMs).catch(cause => {
      throw new Error(`no message matches ${pattern}: ${JSON.stringify(all.map(one => one.message))}`, {
        cause,
      })
    })
    return all
  }

  async stop(): Promise<void> {
    const child = this.#child
    if (child?.exitCode === null && child.signalCode === null && child.kill('SIGKILL'))
      await once(child, 'exit')
  }

  async resume(): Promise<void> {
    const { file, args, env } = (await openOriginals('ntfy')).command('ntfy', [
      'serve',
      '--config=/dev/null',
      `--listen-http=${this.host}:${this.port}`,
      `--cache-file=${this.#folder}/cache.db`,
      // Polling would use up the default of 60 requests.
      '--visitor-request-limit-burst=10000000',
    ])
    const child = spawn(file, args, { env, stdio: ['ignore', 'ignore', 'pipe'] })
    let log = ''
    child.stderr.on('data', text => (log = `${log}${text}`.slice(-2000)))
    this.#child = child
    await until(async () => {
      if (child.exitCode !== null) throw new Error(`ntfy has ended: ${log}`)
      return (await this.messages('start').catch(() => undefined)) !== undefined
    })
  }

  async close(): Promise<void> {
    await this.stop()
    await rm(this.#folder, { recursive: true, force: true })
  }
}
