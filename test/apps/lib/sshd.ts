// Machines for commands that log in: Debian's sshd on the loopback, the real ssh, and an API that answers from a list.

import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdir, mkdtemp, rename, rm, writeFile } from 'node:fs/promises'
import { createServer } from 'node:http'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { Test } from 'tap'
import type { AppBody, InstanceBody } from '#lib/apps/shapes.ts'
import { runTool } from '#lib/host/run.ts'
import { USERS_LIBRARY } from '../../../build/tools/environment.ts'
import { freePort } from '../../bench/etcd/host/stage.ts'
import { openOriginals } from '../../compat/lib/programs.ts'
import { resticTools } from '../../lib/offsite.ts'
import { app, web } from '../commands-script.ts'

/** As root, sshd would want an account and a folder of the system. So it then gets a namespace in which it is not. */
const UID = process.getuid!() || 1000
const UNPRIVILEGED = ['unshare', `--map-user=${UID}`, `--map-group=${UID}`]
const AS_USER = process.getuid!() === 0 ? UNPRIVILEGED : []
const BIND_RUN = 'mount --bind "$0" /run && exec "$@"'

/** `Logins` has the machines core-01 at 127.0.0.1 and core-02 at 127.0.0.2. `web` of `shop` runs on the first. */
export class Logins {
  readonly folder: string
  readonly port: number
  /** For fleetctl. The machines' programs are looked for in `FOLDER/there` first. */
  readonly env: Record<string, string>
  /** The machine of each login so far. */
  readonly accepted: number[] = []
  /** The command line of each machine's sshd ends in its address. */
  #sshd: string[] = []
  readonly #servers = new Map<number, ChildProcess>()

  private constructor(folder: string, port: number) {
    this.folder = folder
    this.port = port
    this.env = {
      PATH: `${folder}/here:/usr/bin:/bin`,
      TMPDIR: `${folder}/tmp`,
      FLEETCTL_ENDPOINT: `unix://${folder}/fleet.sock`,
      FLEETCTL_STRICT_HOST_KEY_CHECKING: 'false',
    }
  }

  static async open(t: Test): Promise<Logins> {
    const logins = new Logins(await mkdtemp(join(tmpdir(), 'logins-')), await freePort())
    const { folder } = logins
    for (const name of ['here', 'there', 'tmp']) await mkdir(join(folder, name))
    await logins.#prepare()
    const machines = [1, 2].map(at => ({ id: `id${at}`, primaryIP: `127.0.0.${at}` }))
    const machine = { id: 'id1', name: 'core-01', ip: '127.0.0.1' }
    const instance: InstanceBody = {
      unit: 'shop.web.r2@1.service',
      index: 1,
      since: 2,
      state: 'passed',
      machine,
    }
    const shop: AppBody = app('running', { services: [web([instance], { wanted: 1 })] })
    const apis = Object.entries({ fleet: { machines }, appd: shop }).map(([name, body]) =>
      createServer((_, response) => response.end(JSON.stringify(body))).listen(`${folder}/${name}.sock`),
    )
    t.teardown(async () => {
      for (const api of apis) api.close()
      for (const at of logins.#servers.keys()) await logins.stop(at)
      await rm(folder, { recursive: true })
    })
    await logins.start(1)
    return logins
  }

  /** Sets the address that the machines resolve `web`'s name to. */
  async resolveTo(address: string): Promise<void> {
    await writeFile(`${this.folder}/hosts.new`, `${address} web.shop.cluster.internal\n`)
    await rename(`${this.folder}/hosts.new`, `${this.folder}/hosts`)
  }

  /** @param run the folder that its logins see as /run */
  async start(machine: number, run?: string): Promise<void> {
    const env = Object.fromEntries(
      ['passwd', 'group', 'hosts'].map(name => [
        `NSS_WRAPPER_${name.toUpperCase()}`,
        join(this.folder, name),
      ]),
    )
    // In a namespace of its own, its sessions end with it, as they do when a machine restarts.
    const alone = ['unshare', ...(AS_USER.length > 0 ? [] : ['--map-current-user']), '--pid', '--kill-child']
    const mounting = ['unshare', '--map-root-user', '--mount', '--pid', '--kill-child', 'sh', '-c', BIND_RUN]
    const inside = run === undefined ? [...alone, ...AS_USER] : [...mounting, run, ...UNPRIVILEGED]
    const words = [...inside, ...this.#sshd, `-oListenAddress=127.0.0.${machine}:${this.port}`]
    const server = spawn('setpriv', ['--pdeathsig', 'KILL', ...words], {
      env: { ...env, PATH: process.env.PATH },
    })
    this.#servers.set(machine, server)
    let said = ''
    await new Promise<void>((resolve, reject) => {
      server.stderr.on('data', text => {
        said += text
        for (const _ of `${text}`.matchAll(/Accepted publickey/g)) this.accepted.push(machine)
        if (said.includes('Server listening')) resolve()
      })
      server.once('close', () => reject(new Error(`sshd: ${said}`)))
    })
  }

  async stop(machine: number): Promise<void> {
    const server = this.#servers.get(machine)
    this.#servers.delete(machine)
    if (server?.kill('SIGKILL')) await once(server, 'close')
  }

  async #prepare(): Promise<void> {
    const { folder } = this
    const [tools, wrapper] = [await resticTools(), (await openOriginals('tools')).path(USERS_LIBRARY)]
    const script = async (path: string, words: readonly string[], first = ''): Promise<string> => {
      await writeFile(join(folder, path), `#!/bin/sh\n${first}\nexec '${words.join("' '")}' "$@"\n`, {
        mode: 0o700,
      })
      return join(folder, path)
    }
    const withNames = (program: string): string[] => {
      const { file, args } = tools.command(program, [])
      return [file, '--preload', wrapper, ...args]
    }
    for (const name of ['key', 'host'])
      await runTool(join(tools.programs, 'ssh-keygen'), [
        '-q',
        '-t',
        'ed25519',
        '-N',
        '',
        '-f',
        join(folder, name),
      ])
    await writeFile(`${folder}/passwd`, `core:x:${UID}:${UID}::${folder}:/bin/sh\n`)
    await writeFile(`${folder}/group`, `core:x:${UID}:\n`)
    await this.resolveTo('127.0.0.11')
    const client = [join(tools.programs, 'ssh'), '-F', '/dev/null', '-i', `${folder}/key`]
    await script('here/ssh', client, `echo $$ >> '${folder}/clients'`)
    const settings = {
      HostKey: `${folder}/host`,
      AuthorizedKeysFile: `${folder}/key.pub`,
      PidFile: 'none',
      StrictModes: 'no',
      AuthenticationMethods: 'publickey',
      PerSourcePenalties: 'no',
      SetEnv: `PATH=${folder}/there:/usr/bin:/bin TMPDIR=${folder}/tmp`,
      SshdSessionPath: await script('session', withNames('usr/lib/openssh/sshd-session')),
      SshdAuthPath: await script('auth', withNames('usr/lib/openssh/sshd-auth')),
    }
    const options = Object.entries(settings).map(([name, value]) => `-o${name}=${value}`)
    // sshd wants to be called by a whole path.
    const sshd = withNames('sshd').map(word => (word === 'sshd' ? '/usr/sbin/sshd' : word))
    this.#sshd = [...sshd, '-D', '-e', '-f', '/dev/null', ...options]
  }
}
