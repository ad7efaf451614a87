import { type SpawnOptions, spawn } from 'node:child_process'
import { createHash } from 'node:crypto'
import { closeSync, existsSync, openSync } from 'node:fs'
import { basename, join } from 'node:path'
import { UserError } from '#lib/errors.ts'
import type { Progress } from '#lib/progress.ts'
import type { Cache } from '../../cache/host/cache.ts'
import { fetchPackages } from '../../deb/host/fetch.ts'
import { unpackPackages } from '../../deb/host/unpack.ts'
import { type Lock, packagesOf } from '../../deb/lock.ts'
import type { Mirrors } from '../../deb/mirrors.ts'
import { needsUser, toolEnvironment, USERS_LIBRARY } from '../environment.ts'
import { LOADER, loaderArguments, PROGRAM_FOLDERS, type ProgramKind, programKind } from '../loader.ts'
import { finish, type RunOptions } from './process.ts'
import { makeTree, readHead } from './tree.ts'
import { userVariables } from './user.ts'

export { type RunOptions, ToolError } from './process.ts'

export interface ToolsContext {
  cache: Cache
  mirrors: Mirrors | (() => Promise<Mirrors>)
  progress: Progress
  signal?: AbortSignal | undefined
}

/** A program of the tools tree, ready for `spawn`. */
export interface ToolCommand {
  file: string
  args: string[]
  env: Record<string, string>
}

const GROUP = 'tools'
/** Raise it when the layout of the tree changes. */
const FORMAT = 2
/**
 * The programs that build and run images: unpacked Debian packages in the cache, run through their own dynamic
 * loader. So they need no root, nothing of the host but its kernel, and are the same everywhere.
 */
export class Tools {
  /** The unpacked tree; never written to. */
  readonly folder: string
  readonly #kinds = new Map<string, ProgramKind>()
  /** Variables for programs that look up their user; undefined in a tree without the library that reads them. */
  readonly #user: Record<string, string> | undefined

  private constructor(folder: string, user: Record<string, string> | undefined) {
    this.folder = folder
    this.#user = user
  }

  /**
   * Fetches and unpacks the tools of a lock, unless the cache has them.
   *
   * @param group of the lock; tests have programs of their own
   * @throws UserError as `fetchPackages` and `unpackPackages` do
   */
  static async open(lock: Lock, context: ToolsContext, group = GROUP): Promise<Tools> {
    const packages = packagesOf(lock, group)
    const hash = createHash('sha256').update(`${FORMAT}\n`)
    for (const item of packages) hash.update(`${item.sha256}\n`)
    const folder = await context.cache.entry('tools', hash.digest('hex'), async path => {
      const debs = await fetchPackages(packages, context)
      const contents = await unpackPackages(packages, debs, { ...context, title: 'the tools' })
      await makeTree(contents, path, context.signal)
    })
    const user = existsSync(join(folder, USERS_LIBRARY)) ? await userVariables(context.cache) : undefined
    return new Tools(folder, user)
  }

  /** `path` tells where a file of the tools is, such as `usr/share/OVMF/OVMF_CODE_4M.fd`. */
  path(relative: string): string {
    return join(this.folder, relative)
  }

  /**
   * A folder to put first in PATH for a program that starts tools by their names. It holds a shell script for each.
   */
  get programs(): string {
    return join(this.folder, 'bin')
  }

  /**
   * How to start a program, for `spawn`.
   *
   * @param program name (`mke2fs`) or path within the tree (`usr/lib/qemu/…`)
   * @throws UserError when there is none
   */
  command(program: string, args: readonly string[]): ToolCommand {
    const relative = this.#find(program)
    const { TMPDIR } = process.env
    const env = { ...toolEnvironment(this.folder), ...(TMPDIR ? { TMPDIR } : {}) }
    if (this.#kind(relative) === 'direct') return { file: this.path(relative), args: [...args], env }
    const user = needsUser(relative) ? this.#user : undefined
    // Unlike LD_PRELOAD, the loader's option does not reach the host's programs that ssh may start.
    const preload = user === undefined ? [] : ['--preload', basename(USERS_LIBRARY)]
    return {
      file: this.path(LOADER),
      args: [...preload, ...loaderArguments(this.folder, relative, args)],
      env: { ...env, ...user },
    }
  }

  /**
   * Runs a program to its end.
   *
   * @throws ToolError with the command and what it complained of, when it does not exit with status 0
   */
  async run(
    program: string,
    args: readonly string[],
    options: RunOptions = {},
  ): Promise<{ stdout: string; stderr: string }> {
    const { stdout, stderr } = await this.runBytes(program, args, options)
    return { stdout: stdout.toString('utf8'), stderr }
  }

  /** As `run`, for programs that print data. */
  async runBytes(
    program: string,
    args: readonly string[],
    options: RunOptions = {},
  ): Promise<{ stdout: Buffer; stderr: string }> {
    options.signal?.throwIfAborted()
    const command = this.command(program, args)
    const stdout = options.stdout ?? 'capture'
    const file = typeof stdout === 'object' ? openSync(stdout.path, 'w') : undefined
    try {
      const child = spawn(command.file, command.args, {
        cwd: options.cwd,
        env: { ...command.env, ...options.env },
        stdio: [
          options.input === undefined ? 'ignore' : 'pipe',
          stdout === 'capture' ? 'pipe' : (file ?? 'inherit'),
          'pipe',
        ],
        signal: options.signal,
        killSignal: 'SIGKILL',
      } as SpawnOptions)
      return await finish(child, options, [program, ...args])
    } finally {
      if (file !== undefined) closeSync(file)
    }
  }

  #find(program: string): string {
    const places = program.includes('/') ? [program] : PROGRAM_FOLDERS.map(folder => `${folder}/${program}`)
    const found = places.find(place => existsSync(this.path(place)))
    if (found !== undefined) return found
    throw new UserError(
      `the tools have no program ${program} (looked in ${this.folder})`,
      'add its package to group tools of image/packages.json, then run `npm run orlop -- lock`',
    )
  }

  #kind(relative: string): ProgramKind {
    return this.#kinds.getOrInsertComputed(relative, () => programKind(readHead(this.path(relative))))
  }
}
