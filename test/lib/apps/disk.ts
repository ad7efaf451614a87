// A machine's disk in a folder, with the real code for data on it, and faults that come once.

import fs from 'node:fs'
import { syncBuiltinESMExports } from 'node:module'
import { basename, dirname, relative } from 'node:path'
import type { Test } from 'tap'
import type { Head } from '#lib/apps/head.ts'
import { keyOf, type Revision } from '#lib/apps/revision.ts'
import type { AppState } from '#lib/apps/rollout/view.ts'
import { AppData } from '../../../daemons/apps/data/host/data.ts'
import { type Incoming, Replacement } from '../../../daemons/apps/data/host/replace.ts'
import type { VolumeInfo, Volumes } from '../../../daemons/apps/data/volumes.ts'
import { useEnvironment } from '../environment.ts'

export const HERE = { id: 'a', name: 'core-01' }
export const THERE = { id: 'b', name: 'core-02' }
const CALLS = ['lstat', 'mkdir', 'open', 'readdir', 'readFile', 'realpath', 'rename', 'rm', 'rmdir', 'stat']

/** `Disk` has `AppData` and `Replacement` on a folder. Its Docker is a file in that folder. */
export class Disk {
  readonly root: string
  readonly data: AppData
  readonly replacement: Replacement
  readonly apps = new Map<string, AppState>()
  /** A container of the app runs. */
  runs = false
  readonly #folder: string
  #callsLeft = Number.POSITIVE_INFINITY

  readonly volumes: Volumes = {
    inspectVolume: async name => {
      this.#count()
      return this.#volumes()[name]
    },
    createVolume: async ({ Name, Labels = null, DriverOpts: Options = null }) => {
      this.#count()
      const Mountpoint = `${this.root}/var/lib/docker/volumes/${Name}/_data`
      fs.mkdirSync(Mountpoint, { recursive: true })
      this.#save({ [Name]: { Mountpoint, Labels, Options }, ...this.#volumes() })
    },
    removeVolume: async name => {
      this.#count()
      const { [name]: _, ...rest } = this.#volumes()
      fs.rmSync(`${this.root}/var/lib/docker/volumes/${name}`, { recursive: true, force: true })
      this.#save(rest)
    },
  }

  constructor(t: Test) {
    // The real `sync` would flush all that other tests have written.
    this.#folder = fs.realpathSync(t.testdir({ root: { 'docker.json': '{}' }, bin: {} }))
    fs.writeFileSync(`${this.#folder}/bin/sync`, '#!/bin/sh\n[ ! -e "$0.fails" ]\n', { mode: 0o755 })
    useEnvironment(t, { PATH: `${this.#folder}/bin:${process.env.PATH}` })
    this.root = `${this.#folder}/root`
    const common = { root: this.root, machine: HERE, volumes: this.volumes, log() {} }
    this.data = new AppData({ ...common, apps: () => this.apps, fetchUpload: () => Promise.reject() })
    this.replacement = new Replacement({ ...common, data: this.data, runs: async () => this.runs })
  }

  set syncFails(fails: boolean) {
    if (fails) fs.writeFileSync(`${this.#folder}/bin/sync.fails`, '')
    else fs.rmSync(`${this.#folder}/bin/sync.fails`)
  }

  /** Lets the kernel's list say, for the rest of a test, that a disk is mounted at a path. */
  mount(t: Test, path: string): void {
    const calls = fs.promises as unknown as Record<string, Call>
    const { readFile } = calls
    const line = `1 0 8:1 / ${(this.root + path).replaceAll(' ', '\\040')} rw - ext4 /dev/sda1 rw`
    calls.readFile = async (...args) => (args[0] === '/proc/self/mountinfo' ? line : await readFile!(...args))
    syncBuiltinESMExports()
    t.teardown(() => {
      calls.readFile = readFile!
      syncBuiltinESMExports()
    })
  }

  write(path: string, text: string): void {
    fs.mkdirSync(dirname(this.root + path), { recursive: true })
    fs.writeFileSync(this.root + path, text)
  }

  /** Returns the text of each file named `rows`, by its folder. A volume's is `NAME/_data`. */
  rows(): Record<string, string> {
    const found = fs.readdirSync(this.root, { recursive: true, withFileTypes: true })
    const short = (folder: string): string =>
      `/${relative(this.root, folder)}`.replace('/var/lib/docker/volumes/', '')
    return Object.fromEntries(
      found
        .filter(({ name }) => name === 'rows')
        .map(({ parentPath }) => [short(parentPath), fs.readFileSync(`${parentPath}/rows`, 'utf8')]),
    )
  }

  volumeNames(): string[] {
    return Object.keys(this.#volumes()).sort()
  }

  /** Makes the data of a revision, and writes the app's name into the `rows` that it does not find there. */
  async deploy(revision: Revision): Promise<string[]> {
    const made = await this.data.makeData(revision, [], undefined)
    for (const key of made) {
      const file = `${await this.data.pathOf(key)}/rows`
      if (!fs.existsSync(file)) fs.writeFileSync(file, revision.app)
    }
    return made
  }

  /** Unpacks a backup in which all `rows` say `point`, as the worker does. */
  async unpack({ app, data }: Revision, generation: number, more: Partial<Incoming> = {}): Promise<void> {
    const { parts } = await this.replacement.prepare({ app, data, disks: {}, bytes: 0, ...more }, generation)
    for (const { place, into } of parts)
      this.write(`/${relative(this.root, into)}/${basename(place)}/rows`, 'point')
    await this.replacement.noteUnpacked(app, 'name id', data.map(keyOf))
  }

  tend(app: string, head: Partial<Head>, pointGeneration = -1): Promise<void> {
    return this.replacement.tend(app, () => ({ phase: 'running', ...head }) as Head, pointGeneration)
  }

  /**
   * Runs work again and again from the present state, and lets another of its calls of the disk or of Docker fail each
   * time. `check` sees what each run has left. Returns how many runs had a fault.
   */
  async failEachCall(work: () => Promise<unknown>, check: () => Promise<void>): Promise<number> {
    const [calls, saved] = [fs.promises as unknown as Record<string, Call>, `${this.#folder}/saved`]
    const real = { ...calls }
    const failing =
      (name: string): Call =>
      async (...args) => {
        this.#count()
        return await real[name]!(...args)
      }
    fs.cpSync(this.root, saved, { recursive: true })
    for (let nth = 0; ; nth++) {
      this.#callsLeft = nth
      for (const name of CALLS) calls[name] = failing(name)
      syncBuiltinESMExports()
      await work().catch(() => {})
      const hadFault = this.#callsLeft < 0
      this.#callsLeft = Number.POSITIVE_INFINITY
      for (const name of CALLS) calls[name] = real[name]!
      syncBuiltinESMExports()
      await check()
      if (!hadFault) return nth
      fs.rmSync(this.root, { recursive: true })
      fs.cpSync(saved, this.root, { recursive: true })
    }
  }

  #count(): void {
    if (this.#callsLeft-- === 0) throw Object.assign(new Error('a passing fault'), { code: 'EIO' })
  }

  #volumes(): Record<string, VolumeInfo> {
    return JSON.parse(fs.readFileSync(`${this.root}/docker.json`, 'utf8'))
  }

  #save(volumes: Record<string, VolumeInfo>): void {
    fs.writeFileSync(`${this.root}/docker.json`, JSON.stringify(volumes))
  }
}

type Call = (...args: unknown[]) => Promise<unknown>
