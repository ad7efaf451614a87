import { execFile } from 'node:child_process'
import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { isThere } from '#lib/host/files.ts'
import { findDocker } from '../../compat/lib/compose.ts'
import { MACHINES } from '../../vm/apps/lab.ts'
import type { PublicCluster } from '../../vm/apps/public.ts'
import { APP, type Side } from './side.ts'

/** The stack has another name than Orlop's app, since both make a network and containers of that name. */
const STACK = `${APP}-swarm`
const OUTPUT_BYTES_MAX = 64 * 2 ** 20
/** The address of a machine on the cluster's network. */
const ADDRESS = "$(ip -4 -br address show mesh0 | grep -o '[0-9.]*/32 *$' | cut -d/ -f1)"

/** `Swarms` is Swarm's side: three managers. Its client runs on the host and goes through SSH, as Orlop's does. */
export class Swarms implements Side {
  readonly name = 'Swarm'
  readonly port = 80
  readonly #cluster: PublicCluster
  readonly #program: string
  readonly #socket: string

  private constructor(cluster: PublicCluster, program: string) {
    this.#cluster = cluster
    this.#program = program
    this.#socket = join(cluster.lab.orlop.home, 'swarm.sock')
  }

  static async open(cluster: PublicCluster): Promise<Swarms> {
    const { orlop } = cluster.lab
    const [first, ...others] = MACHINES
    const said = await orlop.said(
      first!,
      `docker swarm init --advertise-addr ${ADDRESS} >/dev/null && docker swarm join-token manager`,
    )
    const [joining] = /docker swarm join --token \S+ \S+/.exec(said)!
    for (const machine of others) await orlop.said(machine, `${joining} --advertise-addr ${ADDRESS}`)
    const side = new Swarms(cluster, join(await findDocker(), 'docker'))
    await side.untilWhole()
    return side
  }

  async deploy(): Promise<void> {
    await this.#docker(
      'stack',
      'deploy',
      '--detach=false',
      '--resolve-image=never',
      '-c',
      'compose.yaml',
      STACK,
    )
  }

  async rollback(): Promise<void> {
    await this.#docker('service', 'rollback', `${STACK}_web`)
  }

  async remove(): Promise<void> {
    await this.#docker('stack', 'rm', STACK)
    const left = `docker ps -aq -f name=${STACK}; docker network ls -q -f name=${STACK}`
    const { lab } = this.#cluster
    await lab.orlop.until('the end of the stack', async () => (await lab.lines(left)).length === 0)
  }

  async leader(): Promise<string> {
    return /(\S+) Ready Leader/.exec(await this.#nodes())![1]!
  }

  async untilWhole(): Promise<void> {
    const { lab } = this.#cluster
    // Docker starts on first use, and the forward ends with its machine.
    await lab.lines('docker version')
    await rm(this.#socket, { force: true })
    lab.orlop.open(
      'ssh',
      MACHINES[0]!,
      '--',
      '-N',
      '-o',
      'ControlPath=none',
      '-L',
      `${this.#socket}:/run/docker.sock`,
    )
    await lab.orlop.until("the socket of Swarm's manager", () => isThere(this.#socket))
    await lab.orlop.until('three managers', async () => {
      const nodes = await this.#nodes().catch(() => '')
      return nodes.match(/Ready (Leader|Reachable)/g)?.length === MACHINES.length
    })
  }

  #nodes(): Promise<string> {
    return this.#docker('node', 'ls', '--format', '{{.Hostname}} {{.Status}} {{.ManagerStatus}}')
  }

  async #docker(...args: string[]): Promise<string> {
    const { lab } = this.#cluster
    const env = { DOCKER_HOST: `unix://${this.#socket}`, DOCKER_CONFIG: join(lab.orlop.home, 'docker') }
    const options = { cwd: lab.folder, env, maxBuffer: OUTPUT_BYTES_MAX }
    return (await promisify(execFile)(this.#program, args, options)).stdout
  }
}
