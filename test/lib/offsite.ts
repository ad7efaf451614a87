// Real servers for off-site backups: restic's own and OpenSSH from Debian, and MinIO from conda-forge.

import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdir, writeFile } from 'node:fs/promises'
import { connect } from 'node:net'
import { homedir, userInfo } from 'node:os'
import { join } from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import { isThere } from '#lib/host/files.ts'
import { runTool } from '#lib/host/run.ts'
import type { Tools } from '../../build/tools/host/tools.ts'
import { freePort } from '../bench/etcd/host/stage.ts'
import { openOriginals } from '../compat/lib/programs.ts'

const MINIO = 'minio-server=2025.01.20.14.49.07'
const START_MS_MAX = 120_000
export const S3_KEYS = { AWS_ACCESS_KEY_ID: 'orlop-test', AWS_SECRET_ACCESS_KEY: 'marked-secret-5d2a' }

let tools: Promise<Tools> | undefined

/** `resticTools` returns Debian's restic, its server, OpenSSH and sqlite3. */
export function resticTools(): Promise<Tools> {
  tools ??= openOriginals('restic')
  return tools
}

/** `OffsiteServer` listens on the loopback, and keeps its files in `folder`. */
export class OffsiteServer {
  readonly port: number
  readonly folder: string
  readonly #words: readonly string[]
  readonly #env: NodeJS.ProcessEnv
  #process: ChildProcess | undefined

  constructor(port: number, folder: string, words: readonly string[], env: NodeJS.ProcessEnv = {}) {
    this.port = port
    this.folder = folder
    this.#words = words
    this.#env = env
  }

  /** Returns when it takes connections. */
  async start(): Promise<this> {
    await mkdir(this.folder, { recursive: true })
    const server = spawn('setpriv', ['--pdeathsig', 'KILL', ...this.#words], {
      env: { ...process.env, ...this.#env },
    })
    let said = ''
    for (const stream of [server.stdout, server.stderr])
      stream.on('data', text => (said = (said + text).slice(-2000)))
    this.#process = server
    for (const endAt = performance.now() + START_MS_MAX; ; await pause(50)) {
      if (server.exitCode !== null || performance.now() > endAt) throw new Error(`${this.#words[0]}: ${said}`)
      const socket = connect(this.port, '127.0.0.1')
      const isUp = await once(socket, 'connect').then(Boolean, () => false)
      socket.destroy()
      if (isUp) return this
    }
  }

  async stop(): Promise<void> {
    const server = this.#process
    if (server?.exitCode === null && server.signalCode === null && server.kill('SIGKILL'))
      await once(server, 'exit')
  }
}

/** `startRest` starts restic's server without logins, unless `flags` has others than that. */
export async function startRest(folder: string, flags = ['--no-auth']): Promise<OffsiteServer> {
  const [port, { programs }] = [await freePort(), await resticTools()]
  const words = [
    join(programs, 'restic-rest-server'),
    ...flags,
    '--path',
    folder,
    '--listen',
    `127.0.0.1:${port}`,
  ]
  return await new OffsiteServer(port, folder, words).start()
}

/** `startSftp` lets this user in by `FOLDER/key`. The server's public key is `FOLDER/host.pub`. */
export async function startSftp(folder: string, flags = ''): Promise<OffsiteServer & { user: string }> {
  const [port, programs] = [await freePort(), await resticTools()]
  await mkdir(folder, { recursive: true })
  const run = (name: string, ...args: string[]) => runTool(join(programs.programs, name), args)
  for (const name of ['key', 'host'])
    await run('ssh-keygen', '-q', '-t', 'ed25519', '-N', '', '-f', join(folder, name))
  const settings = {
    ListenAddress: `127.0.0.1:${port}`,
    HostKey: join(folder, 'host'),
    AuthorizedKeysFile: join(folder, 'key.pub'),
    PidFile: 'none',
    StrictModes: 'no',
    UsePAM: 'no',
    PerSourcePenalties: 'no',
    Subsystem: 'sftp internal-sftp',
    ForceCommand: `internal-sftp ${flags}`,
    DisableForwarding: 'yes',
    SshdSessionPath: await wrapper(programs, folder, 'sshd-session'),
    SshdAuthPath: await wrapper(programs, folder, 'sshd-auth'),
  }
  const file = join(folder, 'sshd_config')
  await writeFile(
    file,
    Object.entries(settings)
      .map(pair => `${pair.join(' ')}\n`)
      .join(''),
  )
  const { file: loader, args } = programs.command('sshd', ['-D', '-e', '-f', file])
  // sshd wants to be called by a whole path.
  const words = [loader, ...args.map(word => (word === 'sshd' ? '/usr/sbin/sshd' : word))]
  // As root, sshd wants a folder and an account that only a host with its package has.
  const isRoot = userInfo().uid === 0
  if (isRoot) words.unshift('unshare', '--map-user=nobody')
  return Object.assign(await new OffsiteServer(port, join(folder, 'data'), words).start(), {
    user: isRoot ? 'nobody' : userInfo().username,
  })
}

async function wrapper(programs: Tools, folder: string, name: string): Promise<string> {
  const { file, args } = programs.command(`usr/lib/openssh/${name}`, [])
  await writeFile(join(folder, name), `#!/bin/sh\nexec '${[file, ...args].join("' '")}' "$@"\n`, {
    mode: 0o700,
  })
  return join(folder, name)
}

/** `findMinio` returns MinIO's path, or undefined on a host that has neither it nor micromamba. */
export async function findMinio(): Promise<string | undefined> {
  return (await fromConda(MINIO, 'minio')) ?? (await which('minio'))
}

/** `fromConda` returns the path of a program of a package `NAME=VERSION`, or undefined on a host without micromamba. */
export async function fromConda(wanted: string, program: string): Promise<string | undefined> {
  const cache = process.env.XDG_CACHE_HOME || join(homedir(), '.cache')
  const prefix = join(cache, 'orlop-tests', wanted.replace('=', '-'))
  const path = join(prefix, 'bin', program)
  if (await isThere(path)) return path
  if ((await which('micromamba')) === undefined) return undefined
  await runTool('micromamba', ['create', '--yes', '--prefix', prefix, '--channel', 'conda-forge', wanted], {
    env: { ...process.env, MAMBA_ROOT_PREFIX: join(prefix, '../mamba') },
  })
  return path
}

function which(name: string): Promise<string | undefined> {
  return runTool('sh', ['-c', 'command -v "$0"', name]).then(
    path => `${path}`.trim(),
    () => undefined,
  )
}

/** `startS3` starts MinIO with `S3_KEYS` and the bucket `bucket`. It asks nobody for updates. */
export async function startS3(minio: string, folder: string): Promise<OffsiteServer> {
  const port = await freePort()
  await mkdir(join(folder, 'bucket'), { recursive: true })
  const env = {
    MINIO_ROOT_USER: S3_KEYS.AWS_ACCESS_KEY_ID,
    MINIO_ROOT_PASSWORD: S3_KEYS.AWS_SECRET_ACCESS_KEY,
    MINIO_UPDATE: 'off',
    MINIO_BROWSER: 'off',
    MINIO_CI_CD: 'on',
    HOME: `${folder}.home`,
  }
  return await new OffsiteServer(
    port,
    folder,
    [minio, 'server', '--address', `127.0.0.1:${port}`, folder],
    env,
  ).start()
}
