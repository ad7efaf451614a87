import { createSocket } from 'node:dgram'
import { readFile, realpath } from 'node:fs/promises'
import { setTimeout as pause } from 'node:timers/promises'
import type { ProxyBody } from '#lib/apps/drain/shapes.ts'
import { APPD_SOCKET } from '#lib/apps/shapes.ts'
import { describeFailure } from '#lib/errors.ts'
import { namesIn } from '#lib/host/files.ts'
import { runTool, tryTool } from '#lib/host/run.ts'
import { request } from '#lib/http/host/client.ts'
import type { Card, Probes, Trouble, Worked } from '../trial.ts'

const ANSWER_MS_MAX = 20_000
/** Docker may have to start first. */
const DOCKER_MS_MAX = 120_000
const DISCARD_PORT = 9
const NEIGHBOUR_MS = 1_000
const IMAGE = 'orlop-probe'
const REASON_LENGTH_MAX = 300

/** `LocalProbes` looks at this machine. It asks nothing beyond the gateway, and fetches nothing. */
export class LocalProbes implements Probes {
  readonly #root: string

  /** @param root goes before each path, for tests */
  constructor(root = '') {
    this.#root = root
  }

  async cards(): Promise<(Card & { hasLink: boolean })[]> {
    const folder = `${this.#root}/sys/class/net`
    const cards = []
    for (const name of await namesIn(folder)) {
      // Bridges and tunnels have no device. The carrier of an interface that is down cannot be read.
      const device = await realpath(`${folder}/${name}/device`).catch(() => '')
      const read = async (file: string) =>
        (await readFile(`${folder}/${name}/${file}`, 'utf8').catch(() => '')).trim()
      if (device !== '')
        cards.push({ name, address: await read('address'), device, hasLink: (await read('carrier')) === '1' })
    }
    return cards
  }

  /** Many gateways ignore pings, but all must give their link-layer address. A datagram makes the kernel ask for it. */
  async gateway(): Promise<Trouble | undefined> {
    const routes = [
      ...(await ip('-4', 'route', 'show', 'default')),
      ...(await ip('-6', 'route', 'show', 'default')),
    ]
    const gateways = routes.filter(({ gateway }) => gateway !== undefined)
    if (gateways.length === 0) return { why: 'the machine has no default gateway', isCertain: false }
    for (const { gateway, dev } of gateways) await knock(gateway!, dev!)
    await pause(NEIGHBOUR_MS)
    const known = (await ip('neigh', 'show')).filter(({ lladdr }) => lladdr !== undefined)
    if (gateways.some(({ gateway }) => known.some(({ dst }) => dst === gateway))) return undefined
    return { why: `the gateway ${gateways[0]!.gateway} does not answer`, isCertain: false }
  }

  async mesh(): Promise<Worked['mesh']> {
    const command = { method: 'POST', body: JSON.stringify({ kind: 'status' }) }
    const answer = await this.#ask<{ status: { lines: { state: string }[] } }>(
      '/run/mesh.sock',
      '/v1/commands',
      command,
    )
    if (answer === undefined) return 'none'
    return answer.status.lines.some(({ state }) => state === 'up') ? 'peers' : 'alone'
  }

  /** The image holds only the links to the system's libraries, and the container gets the system's /usr. */
  async container(): Promise<Trouble | undefined> {
    const docker = (words: string[], input?: string) =>
      tryTool('docker', words, { timeoutMs: DOCKER_MS_MAX, input })
    try {
      const links = await runTool('tar', [
        '--create',
        '--directory=/',
        'lib',
        'lib64',
        '--ignore-failed-read',
      ])
      const made = await docker(['import', '-', IMAGE], links.toString())
      if (made.status !== 0)
        return { why: `docker.service takes no image: ${reasonIn(made.stderr)}`, isCertain: false }
      const { status, stderr } = await docker([
        'run',
        '--rm',
        '--pull=never',
        '--volume=/usr:/usr:ro',
        IMAGE,
        '/usr/bin/true',
      ])
      await docker(['rmi', '--force', IMAGE])
      return status === 0
        ? undefined
        : { why: `docker.service starts no container: ${reasonIn(stderr)}`, isCertain: true }
    } catch (error) {
      const line = describeFailure(error)
      if (line === undefined) throw error
      return { why: `docker.service does not answer: ${line}`, isCertain: false }
    }
  }

  async proxy(): Promise<Trouble | undefined> {
    const { state, why } = (await this.#ask<ProxyBody>(APPD_SOCKET, '/v1/site/ingress')) ?? {}
    if (state === 'serves' || state === 'unneeded') return undefined
    if (state === 'fails') return { why: `the proxy does not serve: ${why}`, isCertain: true }
    const cause =
      state === undefined ? 'appd.service does not answer' : 'appd.service gets no answer from etcd'
    return { why: `the proxy does not serve: ${cause}`, isCertain: false }
  }

  async #ask<T>(socket: string, path: string, more = {}): Promise<T | undefined> {
    const target = {
      url: `http://localhost${path}`,
      socketPath: this.#root + socket,
      timeoutMs: ANSWER_MS_MAX,
    }
    const answer = await request({ ...target, ...more }).catch(() => undefined)
    return answer?.status === 200 ? JSON.parse(answer.body.toString()) : undefined
  }
}

async function ip(...words: string[]): Promise<Record<string, string | undefined>[]> {
  const { status, stdout } = await tryTool('ip', ['-json', ...words], { timeoutMs: ANSWER_MS_MAX })
  return status === 0 ? JSON.parse(stdout.toString() || '[]') : []
}

/** Whether the datagram can be sent does not matter: the table of neighbours tells. */
function knock(gateway: string, device: string): Promise<void> {
  const isV6 = gateway.includes(':')
  const socket = createSocket(isV6 ? 'udp6' : 'udp4')
  return new Promise(resolve => {
    const end = (): void => void socket.close(resolve)
    socket.once('error', end).send('', DISCARD_PORT, isV6 ? `${gateway}%${device}` : gateway, end)
  })
}

function reasonIn(stderr: string): string {
  const lines = stderr.split('\n').filter(line => line.trim() !== '' && !/^(Run|See) 'docker/.test(line))
  return (lines.at(-1) ?? 'it gives no reason').slice(0, REASON_LENGTH_MAX)
}
