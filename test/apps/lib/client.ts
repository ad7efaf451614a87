import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdir, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { projectOf, type Services } from '../../lib/apps/revisions.ts'
import type { AppCluster } from './cluster.ts'
import { FakeDocker } from './docker.ts'

const MAIN = join(import.meta.dirname, '../../../daemons/fleetctl/main.ts')
const quoted = (word: string): string => `'${word.replaceAll("'", "'\\''")}'`

/** `Laptop` runs the real fleetctl. A script stands for Compose, and prints its file; the test builds the images. */
export class Laptop {
  readonly folder: string
  readonly docker: FakeDocker
  /** The socket of fleet, beside which appd's is. */
  endpoint: string
  /** All that fleetctl has printed. */
  printed = ''
  variables: NodeJS.ProcessEnv = {}

  private constructor(folder: string, docker: FakeDocker, endpoint: string) {
    this.folder = folder
    this.docker = docker
    this.endpoint = endpoint
  }

  static async open(cluster: AppCluster): Promise<Laptop> {
    const folder = `${cluster.fleet.folder}/laptop`
    await mkdir(folder)
    const docker = await FakeDocker.open(folder)
    const script = `#!/bin/sh
case "$*" in
  compose*version*) echo 2.26.1 ;;
  compose*config*) /bin/cat compose.yaml ;;
  compose*build*) echo "built for $DOCKER_DEFAULT_PLATFORM" ;;
  *) exec ${docker.command.map(quoted).join(' ')} "$@" ;;
esac`
    await writeFile(join(folder, 'docker'), script, { mode: 0o700 })
    return new Laptop(folder, docker, `${cluster.machines[0]!.root}/run/fleet.sock`)
  }

  /** Writes the Compose file. Its roll-outs end without watching. */
  async write(services: Services, app = 'shop', top = {}): Promise<void> {
    const deploy = { update_config: { monitor: '10ms' } }
    const quick = Object.entries(services).map(([name, service]) => [name, { deploy, ...service }])
    const { compose } = projectOf(Object.fromEntries(quick), { app, top })
    await writeFile(join(this.folder, 'compose.yaml'), JSON.stringify(compose))
  }

  /** Returns the exit status, the errors and the output as one text. `main` may be that of another release. */
  async fleetctl(line: string, input = '', main = MAIN): Promise<string> {
    const child = spawn(process.execPath, [main, ...line.split(' ')], { cwd: this.folder, env: this.#env() })
    child.stdin.on('error', () => {}).end(input)
    const [[status], out, err] = await Promise.all([
      once(child, 'exit'),
      text(child.stdout),
      text(child.stderr),
    ])
    this.printed += out + err
    return `${status} ${err}${out}`
  }

  /** Runs fleetctl on a terminal, and types the keys at its first question. Returns the status and the screen. */
  async onTerminal(line: string, keys: string): Promise<string> {
    const command = [process.execPath, MAIN, ...line.split(' ')].map(quoted).join(' ')
    const child = spawn('/usr/bin/script', ['-qec', command, '/dev/null'], {
      cwd: this.folder,
      env: this.#env(),
    })
    let screen = ''
    child.stdout.on('data', text => {
      if (!screen.includes(': ') && `${screen}${text}`.endsWith(': ')) child.stdin.write(keys)
      screen += text
    })
    const [status] = await once(child, 'close')
    this.printed += screen
    return `${status} ${screen.replaceAll('\r', '')}`
  }

  #env(): NodeJS.ProcessEnv {
    return {
      ...this.variables,
      PATH: this.folder,
      TMPDIR: this.folder,
      FLEETCTL_ENDPOINT: `unix://${this.endpoint}`,
    }
  }
}
