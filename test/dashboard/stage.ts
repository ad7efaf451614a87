// The real fleetctl, through a tunnel, before machines with a real appd, fleet and etcd.

import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { appendFile, mkdir, mkdtemp, readFile, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { createInterface } from 'node:readline'
import type { Project } from '#lib/apps/project.ts'
import { parseUnit } from '#lib/fleet/unit/file.ts'
import { open } from '../../daemons/apps/api/host/call.ts'
import { type AppdSettings, journalFile } from '../apps/lib/appd.ts'
import { AppCluster, type AppMachine } from '../apps/lib/cluster.ts'
import { type LiveMachine, until } from '../fleet/lib/live.ts'
import { after, afterJob, projectOf, volume } from '../lib/apps/revisions.ts'

const MAIN = join(import.meta.dirname, '../../daemons/fleetctl/main.ts')
const IMAGES = ['postgres:17', 'miniflux/miniflux', 'nginx:1.26', 'gitea/gitea:1.23', 'valkey/valkey:8']
const QUICK = { update_config: { monitor: '10ms' } }

/** `Served` is a running `fleetctl dashboard`. */
export class Served {
  /** The address that it has printed. */
  url = ''
  readonly #folder: string
  #child: ChildProcess | undefined

  private constructor(folder: string) {
    this.#folder = folder
  }

  static async start(fleetSocket: string, words: readonly string[] = [], main = MAIN): Promise<Served> {
    const folder = await mkdtemp(join(tmpdir(), 'dashboard-'))
    const served = new Served(folder)
    const script = `#!/bin/sh\nexec '${process.execPath}' '${import.meta.dirname}/ssh.ts' '${folder}' "$@"\n`
    await writeFile(`${folder}/ssh`, script, { mode: 0o700 })
    const env = { PATH: folder, HOME: folder, TMPDIR: folder, FLEETCTL_ENDPOINT: `unix://${fleetSocket}` }
    const child = spawn(process.execPath, [main, 'dashboard', '--tunnel=203.0.113.7', ...words], {
      env,
      stdio: ['ignore', 'pipe', 'inherit'],
    })
    served.#child = child
    for await (const line of createInterface({ input: child.stdout }))
      return Object.assign(served, { url: line })
    throw new Error('fleetctl dashboard has printed no address')
  }

  /** The process IDs of all tunnels so far. */
  async logins(): Promise<number[]> {
    return (await readFile(`${this.#folder}/logins`, 'utf8')).trim().split('\n').map(Number)
  }

  /** Ends the tunnel, and lets no other open until the function that it returns is called. */
  async cutTunnel(): Promise<() => Promise<void>> {
    await writeFile(`${this.#folder}/down`, '')
    process.kill((await this.logins()).at(-1)!, 'SIGKILL')
    return () => rm(`${this.#folder}/down`)
  }

  async close(): Promise<void> {
    if (this.#child?.exitCode === null && this.#child.kill('SIGINT')) await once(this.#child, 'exit')
    await rm(this.#folder, { recursive: true, force: true })
  }
}

/** `openCluster` returns three machines with facts, and journals that can be followed. */
export async function openCluster(): Promise<AppCluster> {
  const cluster = await AppCluster.open({ machines: 3, images: IMAGES })
  await Promise.all(
    cluster.machines.map(async (machine, at) => {
      await put(machine, 'usr/lib/os-release', 'ID=orlop\nVERSION_ID=0.1.0\n')
      await put(
        machine,
        'proc/meminfo',
        `MemTotal: 4194304 kB\nMemAvailable: ${[3.2e6, 2.6e6, 3.4e6][at]} kB\n`,
      )
      await fillDisk(machine, [6, 11, 5][at]!)
      if (machine.appd?.kill('SIGTERM')) await once(machine.appd, 'exit')
      await startAppd(cluster, machine)
    }),
  )
  return cluster
}

async function startAppd({ machines }: AppCluster, machine: AppMachine): Promise<void> {
  const { root, name: hostName, port, docker, peer } = machine
  const ports = Object.fromEntries(machines.map(({ fleet, port }) => [fleet.ip, port]))
  const settings: AppdSettings = { root, hostName, docker: docker.command, roundMs: 600_000, port, ports }
  const words = ['--disable-warning=ExperimentalWarning', `${import.meta.dirname}/appd.ts`]
  machine.appd = spawn(process.execPath, [...words, JSON.stringify(settings)], {
    stdio: ['pipe', 'ignore', 'ignore'],
  })
  await until(async () => (await open(peer, 'GET', '/').catch(error => error.status)) === 404)
}

/** `put` writes a file of a machine. */
export async function put({ root }: AppMachine, path: string, text: string): Promise<void> {
  await mkdir(dirname(`${root}/${path}`), { recursive: true })
  await writeFile(`${root}/${path}`, text)
}

/** `fillDisk` sets how many of a machine's 40 GiB are used. */
export async function fillDisk(machine: AppMachine, used: number): Promise<void> {
  await put(
    machine,
    'disk',
    JSON.stringify({ bsize: 2 ** 30, blocks: 40, bfree: 40 - used, bavail: 40 - used }),
  )
}

/** `print` adds lines to a unit's journal. */
export async function print({ root }: AppMachine, unit: string, lines: readonly string[]): Promise<void> {
  await appendFile(journalFile(root, unit), lines.map(line => `${line}\n`).join(''))
}

/** `launch` starts a unit of no app. */
export async function launch({ url }: LiveMachine, name: string, more = ''): Promise<void> {
  const options = parseUnit(`[Service]\nExecStart=/bin/sleep 1000\n${more}`)
  const answer = await fetch(`${url}/fleet/v1/units/${encodeURIComponent(name)}`, {
    method: 'PUT',
    headers: { 'Content-Type': 'application/json' },
    body: JSON.stringify({ desiredState: 'launched', options }),
  })
  if (!answer.ok) throw new Error(`${name}: ${await answer.text()}`)
}

/** `reader` is the app of the manual, with these variables for its service `app`. */
export function reader(environment: object = {}): Project {
  const [image, two] = ['miniflux/miniflux', { ...QUICK, replicas: 2 }]
  const services = {
    front: { image: 'nginx:1.26', depends_on: after('app'), deploy: two },
    app: { image, environment, depends_on: afterJob('migrate'), deploy: two },
    migrate: { image, depends_on: after('db'), deploy: QUICK },
    db: { image: 'postgres:17', volumes: [volume('db', '/var/lib/postgresql/data')], deploy: QUICK },
  }
  return projectOf(services, { app: 'reader' })
}

/** `forge` is a second app with data. */
export function forge(): Project {
  const services = {
    cache: { image: 'valkey/valkey:8', deploy: QUICK },
    gitea: { image: 'gitea/gitea:1.23', volumes: [volume('repositories', '/data')], deploy: QUICK },
  }
  return projectOf(services, { app: 'forge' })
}
