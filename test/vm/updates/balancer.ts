import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { writeFile } from 'node:fs/promises'
import { connect } from 'node:net'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { freePort } from '../../bench/etcd/host/stage.ts'
import { findIngress } from '../../compat/lib/ingress.ts'

interface Backends {
  alive: readonly string[]
  portOf(machine: string, port: 80 | 443): number
  lab: { orlop: { home: string; until(what: string, holds: () => Promise<boolean>): Promise<unknown> } }
}

/**
 * `Balancer` is Debian's HAProxy in front of the machines. It passes connections on as they are and never tries a second
 * machine, so only the health path keeps visitors from one that restarts.
 */
export class Balancer {
  /** Its ports for 80 and 443. */
  readonly ports: Readonly<Record<80 | 443, number>>
  /** The machines that fail their health path now. */
  readonly down = new Set<string>()
  /** After each change, the machines that were down. */
  readonly changes: { at: Date; down: string[] }[] = []
  readonly #child: ChildProcess

  private constructor(child: ChildProcess, ports: Balancer['ports']) {
    this.#child = child
    this.ports = ports
    createInterface({ input: child.stdout! }).on('line', line => {
      const [, machine, state] = /^Server plain\/(\S+) is (UP|DOWN)/.exec(line) ?? []
      if (machine === undefined) return
      this.down[state === 'UP' ? 'delete' : 'add'](machine)
      this.changes.push({ at: new Date(), down: [...this.down].sort() })
      process.stderr.write(`${new Date().toISOString()} balancer: ${line}\n`)
    })
  }

  static async start(cluster: Backends): Promise<Balancer> {
    const ports = { 80: await freePort(), 443: await freePort() }
    const servers = (port: 80 | 443, more: (machine: string) => string): string =>
      cluster.alive
        .map(name => `  server ${name} 127.0.0.1:${cluster.portOf(name, port)} ${more(name)}`)
        .join('\n')
    const file = join(cluster.lab.orlop.home, 'balancer.cfg')
    // An emulated machine that verifies an update may be silent for many seconds.
    await writeFile(
      file,
      `global
  log stdout format raw daemon notice
defaults
  mode tcp
  retries 0
  timeout connect 10s
  timeout check 20s
  timeout client 10m
  timeout server 10m
listen plain
  bind 127.0.0.1:${ports[80]}
  log global
  option httpchk GET /.well-known/orlop/health
${servers(80, () => 'check inter 2s fall 2 rise 2')}
listen secure
  bind 127.0.0.1:${ports[443]}
${servers(443, name => `track plain/${name}`)}
`,
    )
    const child = spawn(join(await findIngress(), 'haproxy'), ['-db', '-f', file], {
      stdio: ['ignore', 'pipe', 'inherit'],
    })
    const balancer = new Balancer(child, ports)
    await cluster.lab.orlop.until('the balancer', () => accepts(ports[443]))
    return balancer
  }

  /** The most machines that were down at once. */
  get mostDown(): number {
    return Math.max(0, ...this.changes.map(({ down }) => down.length))
  }

  async [Symbol.asyncDispose](): Promise<void> {
    if (this.#child.kill()) await once(this.#child, 'close')
  }
}

async function accepts(port: number): Promise<boolean> {
  const socket = connect(port, '127.0.0.1')
  return await once(socket, 'connect')
    .then(
      () => true,
      () => false,
    )
    .finally(() => socket.destroy())
}
