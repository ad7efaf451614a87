// Machines with a real appd, fleet and etcd. Docker, systemd and the mesh are fakes.

import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdir, symlink, writeFile } from 'node:fs/promises'
import { createServer } from 'node:http'
import { json } from 'node:stream/consumers'
import { APPS_UNIT } from '#lib/apps/names.ts'
import type { Project } from '#lib/apps/project.ts'
import type { AppBody, DeployBody, PlanBody } from '#lib/apps/shapes.ts'
import type { EtcdApi } from '#lib/etcd/api.ts'
import { call, open, type Peer } from '../../../daemons/apps/api/host/call.ts'
import { freePort } from '../../bench/etcd/host/stage.ts'
import { LiveFleet, type LiveMachine, until } from '../../fleet/lib/live.ts'
import { startMember } from '../../fleet/lib/stores.ts'
import type { AppdSettings } from './appd.ts'
import { FakeDocker } from './docker.ts'
import { AppSystemd } from './systemd.ts'

const LETTERS = 'abcdef'
const ROUND_MS = 60_000
const SETTLED = ['running', 'failed', 'removed']

export interface AppMachine {
  name: string
  root: string
  port: number
  fleet: LiveMachine
  docker: FakeDocker
  systemd: AppSystemd
  /** The way to its appd. */
  peer: Peer
  appd?: ChildProcess
  /** They count from the next start of its appd. */
  proxy?: AppdSettings['proxy']
  zone?: AppdSettings['zone']
  env?: NodeJS.ProcessEnv
  /** That of another release, from which its appd runs. */
  checkout?: string | undefined
}

/** `AppCluster` has the machines `core-01`, `core-02` and so on. `ROOT/run` has their sockets. */
export class AppCluster {
  readonly machines: AppMachine[] = []
  readonly fleet: LiveFleet
  /** The lines of all daemons. */
  log = ''
  /** The names of further members of the mesh, which are down. */
  down: string[] = []
  readonly #mesh = createServer((request, response) => {
    const machines = Object.fromEntries(this.machines.map(({ fleet, name }) => [fleet.id, name]))
    const status = { lines: this.down.map(name => ({ name, state: 'down' })) }
    // The list of instances never changes, so a request for it waits.
    if (request.method === 'POST') response.end(JSON.stringify({ machines, status, instances: [] }))
  })

  private constructor(fleet: LiveFleet) {
    this.fleet = fleet
  }

  /** Every image that `images` names can be pulled, and has a health check. */
  static async open({
    machines = 1,
    api = 2 as EtcdApi,
    images = [] as string[],
    roundMs = ROUND_MS,
    prepare = async (_machine: AppMachine): Promise<void> => {},
  } = {}): Promise<AppCluster> {
    const cluster = new AppCluster(await LiveFleet.open({ store: await startMember(api) }))
    await once(cluster.#mesh.listen(`${cluster.fleet.folder}/mesh.sock`), 'listening')
    for (const letter of LETTERS.slice(0, machines)) await cluster.#add(letter, images)
    for (const machine of cluster.machines) await prepare(machine)
    if (roundMs === ROUND_MS) await Promise.all(cluster.machines.map(machine => cluster.startAppd(machine)))
    else await cluster.restartAll(roundMs)
    return cluster
  }

  /** Adds a machine. The others start again, since they must learn its port. */
  async join(roundMs = ROUND_MS): Promise<AppMachine> {
    await this.#add(LETTERS[this.machines.length]!, [])
    await this.restartAll(roundMs)
    return this.machines.at(-1)!
  }

  /** The new daemons stay when they are idle, since no socket would start them again. */
  async restartAll(roundMs = ROUND_MS): Promise<void> {
    for (const machine of this.machines) {
      await this.killAppd(machine)
      await writeFile(`${machine.root}/run/fleet/active`, `${APPS_UNIT}\n`)
    }
    await Promise.all(this.machines.map(machine => this.startAppd(machine, roundMs)))
  }

  /** Returns when the daemon answers. */
  async startAppd(machine: AppMachine, roundMs = ROUND_MS): Promise<ChildProcess> {
    const { root, name: hostName, port, docker, proxy, zone, env } = machine
    const ports = Object.fromEntries(this.machines.map(({ fleet, port }) => [fleet.ip, port]))
    const settings: AppdSettings = {
      root,
      hostName,
      docker: docker.command,
      roundMs,
      port,
      ports,
      proxy,
      zone,
    }
    const words = [
      '--disable-warning=ExperimentalWarning',
      `${machine.checkout ? `${machine.checkout}/test/apps/lib` : import.meta.dirname}/appd.ts`,
    ]
    const appd = spawn(process.execPath, [...words, JSON.stringify(settings)], {
      env: { ...process.env, ...env },
    })
    appd.stderr.on('data', text => (this.log += text))
    machine.appd = appd
    await until(async () => {
      if (appd.exitCode !== null) throw new Error(`appd has ended: ${this.log}`)
      return (await open(machine.peer, 'GET', '/').catch(error => error.status)) === 404
    })
    return appd
  }

  async killAppd({ appd }: AppMachine): Promise<void> {
    if (appd?.exitCode === null && appd.signalCode === null && appd.kill('SIGKILL')) await once(appd, 'exit')
  }

  /** Ends a machine's fleetd, and lets its key expire at once. Its containers go on, as behind a cut cable. */
  async stopFleet({ fleet }: AppMachine): Promise<void> {
    await fleet.node.kill()
    await fleet.api.close(0)
    const etcd = await this.fleet.connect()
    await etcd.keys.delete(`/_coreos.com/fleet/machines/${fleet.id}/object`).finally(() => etcd.close())
  }

  async startFleet(machine: AppMachine): Promise<void> {
    const { id, ip } = machine.fleet
    machine.fleet = await this.fleet.add(id[0]!, { letter: id[0]! }, { systemd: machine.systemd, ip })
  }

  /** Sends a request whose answer is one JSON. It rejects with a `Refusal` or `SiteAway`. */
  async ask<T>(method: string, path: string, body?: object, { peer } = this.machines[0]!): Promise<T> {
    return (await json(await open(peer, method, path, body))) as T
  }

  /** Asks for a plan. The function that it returns carries the plan out, and does not wait for the roll-out. */
  async plan(
    project: Project,
    more: Partial<DeployBody> = {},
    { peer } = this.machines[0]!,
  ): Promise<PlanBody & { deploy(): Promise<AppBody> }> {
    const request = { project, choices: { routes: {}, scale: {}, data: [] }, pull: false, ...more }
    const plan = await call<PlanBody>(peer, `/v1/apps/${project.name}/plan`, request)
    const { index, images } = plan
    return {
      ...plan,
      deploy: () => call(peer, `/v1/apps/${project.name}/deploy`, { ...request, index, images }),
    }
  }

  /** Plans, deploys and waits for the end of the roll-out. */
  async deploy(project: Project, more: Partial<DeployBody> = {}): Promise<AppBody> {
    await (await this.plan(project, more)).deploy()
    return await this.settled(project.name)
  }

  /** Follows an app as fleetctl does, until it is as wanted; by default, until its roll-out has ended. */
  async settled(name: string, isSo = ({ phase }: AppBody) => SETTLED.includes(phase)): Promise<AppBody> {
    let app = await this.ask<AppBody>('GET', `/v1/apps/${name}?after=`)
    while (!isSo(app)) app = await this.ask('GET', `/v1/apps/${name}?after=${app.tag}`)
    return app
  }

  /** Puts an image with a health check into the registry. Another `version` moves its tag. */
  publish(name: string, version = ''): void {
    for (const { docker } of this.machines)
      docker.registry.set(name, { Config: { Healthcheck: { Test: ['CMD', `true${version}`] } } })
  }

  /** The names of all containers, sorted. */
  get containers(): string[] {
    return this.machines.flatMap(({ docker }) => [...docker.containers.keys()]).sort()
  }

  async close(): Promise<void> {
    for (const machine of this.machines) {
      machine.systemd.close()
      await this.killAppd(machine)
      await machine.docker.close()
    }
    this.#mesh.closeAllConnections()
    this.#mesh.close()
    await this.fleet.close()
  }

  async #add(letter: string, images: readonly string[]): Promise<void> {
    const { folder, etcd, store } = this.fleet
    const root = `${folder}/${letter}`
    const docker = await FakeDocker.open(root)
    for (const image of images)
      docker.registry.set(image, { Config: { Healthcheck: { Test: ['CMD', 'true'] } } })
    const systemd = new AppSystemd(root, docker)
    const fleet = await this.fleet.add(letter, { letter }, { systemd })
    for (const path of ['etc/fleet', 'run/fleet', 'journal', 'var/tmp', 'proc/sys/kernel/random'])
      await mkdir(`${root}/${path}`, { recursive: true })
    await writeFile(`${root}/etc/machine-id`, `${fleet.id}\n`)
    await writeFile(`${root}/proc/sys/kernel/random/boot_id`, `${fleet.id}\n`)
    await writeFile(`${root}/etc/fleet/fleet.conf`, `etcd_servers=${etcd}\netcd_api=${store.api}\n`)
    await symlink(this.fleet.socketOf(letter), `${root}/run/fleet.sock`)
    await symlink(`${folder}/mesh.sock`, `${root}/run/mesh.sock`)
    const name = `core-0${this.machines.length + 1}`
    const peer = { name, socketPath: `${root}/run/appd.sock` }
    this.machines.push({ name, root, port: await freePort(), fleet, docker, systemd, peer })
  }
}
