import { randomBytes } from 'node:crypto'
import { mkdir } from 'node:fs/promises'
import { dirname } from 'node:path'
import { decodeRecord, encodeRecord, type RecordSource, type Records } from '#lib/apps/backup/records.ts'
import type { Settings } from '#lib/apps/backup/settings.ts'
import { UserError } from '#lib/errors.ts'
import { ErrorCode, hasCode } from '#lib/etcd/errors.ts'
import type { KeyStore } from '#lib/etcd/store.ts'
import { replaceFile } from '#lib/host/durable.ts'
import { readIfThere } from '#lib/host/files.ts'
import { systemClock as clock } from '#lib/time/host/clock.ts'
import { KeyFolder } from '../../store/folder.ts'

const BACKUP_KEY = '/_orlop/backup'
const REQUEST_MS_MAX = 30_000
const TRIES_MAX = 10
const PASSWORD_BYTES = 24

interface Options {
  keys: KeyStore
  /** The copy on this machine's disk. */
  path: string
  log(line: string): void
}

/** `BackupRecords` keeps the keys of backups, with a copy on disk so that backups go on without a quorum. */
export class BackupRecords implements RecordSource {
  readonly #options: Options
  readonly #folder: KeyFolder<object>
  readonly #listeners = new Set<() => void>()
  /** etcd's last word; before its first answer, that of the disk. */
  #known = new Map<string, object>()
  /** Own writes that the watch has not shown yet. One without an index has not reached etcd; `after` is that of the one before. */
  readonly #own = new Map<string, { value: object; index?: number | undefined; after?: number | undefined }>()
  #saved = '{}'
  #saving: Promise<void> = Promise.resolve()

  constructor(options: Options) {
    this.#options = options
    const onChange = (): void => this.#take()
    this.#folder = new KeyFolder(BACKUP_KEY, { keys: options.keys, clock, decode: decodeRecord, onChange })
  }

  get isFresh(): boolean {
    return this.#folder.isFresh
  }

  /** Reads the copy on disk, and then follows etcd until the signal aborts. */
  async open(signal: AbortSignal): Promise<void> {
    const { path, log } = this.#options
    try {
      const texts = JSON.parse((await readIfThere(path))?.toString() ?? '{}') as Record<string, string>
      for (const [name, text] of Object.entries(texts)) {
        const value = decodeRecord(text, name)
        if (value !== undefined) this.#known.set(name, value)
      }
    } catch (error) {
      log(`${path} is ignored: ${(error as Error).message}`)
    }
    void this.#folder.run(signal)
  }

  onChange(listener: () => void): () => void {
    this.#listeners.add(listener)
    return () => void this.#listeners.delete(listener)
  }

  get<Name extends keyof Records>(name: Name): Records[Name] | undefined {
    return (this.#own.get(name)?.value ?? this.#known.get(name)) as Records[Name] | undefined
  }

  apps(): string[] {
    return [...this.#all().keys()].flatMap(name =>
      name.startsWith('home.') ? name.slice('home.'.length) : [],
    )
  }

  /** Changes a record that this machine is responsible for. If etcd is away, `flush` sends it later. */
  async put<Name extends Exclude<keyof Records, 'settings'>>(
    name: Name,
    value: Records[Name],
  ): Promise<void> {
    if (encodeRecord(value) === encodeRecord(this.get(name) ?? {})) return
    this.#own.set(name, { value, after: this.#own.get(name)?.index })
    await this.#save()
    if (this.isFresh) await this.#send(name)
  }

  /** Sends what etcd has missed, unless another machine has taken the work over meanwhile. */
  async flush(isOwn: (name: string) => boolean): Promise<void> {
    if (!this.isFresh) return
    for (const [name, { index }] of [...this.#own]) {
      if (index !== undefined) continue
      if (isOwn(name)) await this.#send(name)
      else this.#own.delete(name)
    }
    // The password is the only key to the repositories, so an etcd that has lost it gets it back.
    if (this.#known.has('settings') && !this.#folder.indexes.has('settings')) await this.change(same => same)
  }

  async remove(name: keyof Records): Promise<void> {
    await this.#folder.remove(name)
    this.#own.delete(name)
    this.#known.delete(name)
  }

  /** Returns the settings. The first call in a cluster makes its password. */
  async settings(): Promise<Settings> {
    return this.get('settings') ?? (await this.change(same => same))
  }

  /** Changes the settings as etcd's leader has them. */
  async change(change: (old: Settings) => Settings): Promise<Settings> {
    for (let tries = 0; tries < TRIES_MAX; tries++) {
      const { node } = await this.#options.keys
        .get(`${BACKUP_KEY}/settings`, { quorum: true }, AbortSignal.timeout(REQUEST_MS_MAX))
        .catch(error => (hasCode(error, ErrorCode.keyNotFound) ? { node: undefined } : Promise.reject(error)))
      const old = node
        ? (decodeRecord(node.value, 'settings') as Settings)
        : (this.get('settings') ?? firstSettings())
      if (old === undefined)
        throw new UserError(`${BACKUP_KEY}/settings is damaged, or of a newer release`, 'update this machine')
      const value = change(old)
      const condition = node ? { prevIndex: node.modifiedIndex } : { prevExist: false }
      const index = await this.#folder.write('settings', encodeRecord(value), condition)
      if (index === undefined) continue
      this.#own.set('settings', { value, index })
      this.#take()
      await this.#saving
      return value
    }
    throw new UserError('the settings of backups keep changing', 'run the command again')
  }

  async #send(name: string): Promise<void> {
    const entry = this.#own.get(name)
    if (entry === undefined) return
    // A former home that has just woken up has an old copy, and must not replace its successor's record.
    const prevIndex = Math.max(this.#folder.indexes.get(name) ?? 0, entry.after ?? 0)
    // The store of apps reports an etcd that is away.
    const condition = prevIndex === 0 ? { prevExist: false } : { prevIndex }
    entry.index = await this.#folder.write(name, encodeRecord(entry.value), condition).catch(() => undefined)
    entry.after = undefined
    this.#take()
  }

  #take(): void {
    const { values, indexes, isFresh } = this.#folder
    const settings = this.get('settings')
    if (isFresh) this.#known = new Map(values)
    if (settings !== undefined && !this.#known.has('settings')) this.#known.set('settings', settings)
    for (const [name, { index }] of this.#own)
      if (index !== undefined && (indexes.get(name) ?? 0) >= index) this.#own.delete(name)
    void this.#save()
    for (const listener of [...this.#listeners]) listener()
  }

  #all(): Map<string, object> {
    return new Map([...this.#known, ...[...this.#own].map(([name, { value }]) => [name, value] as const)])
  }

  /** A full disk does not stop backups, so a failure is only logged. */
  #save(): Promise<void> {
    const { path, log } = this.#options
    this.#saving = this.#saving
      .then(async () => {
        const text = JSON.stringify(
          Object.fromEntries([...this.#all()].sort().map(([name, value]) => [name, encodeRecord(value)])),
        )
        if (text === this.#saved) return
        this.#saved = text
        await mkdir(dirname(path), { recursive: true, mode: 0o700 })
        await replaceFile(path, text, { mode: 0o600 })
      })
      .catch((error: Error) => log(`cannot write ${path}: ${error.message}`))
    return this.#saving
  }
}

function firstSettings(): Settings {
  return {
    password: randomBytes(PASSWORD_BYTES).toString('hex'),
    generation: 0,
    since: Date.now(),
    all: {},
    apps: {},
  }
}
