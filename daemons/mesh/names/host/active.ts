import { type FSWatcher, watch } from 'node:fs'
import { mkdir } from 'node:fs/promises'
import { Turns } from '#lib/turns.ts'
import type { Troubles } from '../troubles.ts'
import { textIn } from './files.ts'

const FILE = 'active'

/** `ActiveFile` follows fleetd's list of active services. It watches the folder, since fleetd replaces the file. */
export class ActiveFile {
  text = ''
  readonly #folder: string
  readonly #troubles: Troubles
  readonly #onChange: () => void
  readonly #turns = new Turns()
  #watcher: FSWatcher | undefined
  #isClosed = false

  constructor({ root, troubles, onChange }: { root: string; troubles: Troubles; onChange: () => void }) {
    this.#folder = `${root}/run/fleet`
    this.#troubles = troubles
    this.#onChange = onChange
  }

  /** Begins to watch, and reads the file. A later call finds a folder that was deleted and made again. */
  async watch(): Promise<void> {
    await this.#troubles.attempt(`watch ${this.#folder}`, async () => {
      // fleetd starts later, and systemd keeps a runtime directory that exists.
      await mkdir(this.#folder, { recursive: true })
      this.#watcher?.close()
      if (this.#isClosed) return
      this.#watcher = watch(this.#folder, (_, name) => name === FILE && void this.#read()).on(
        'error',
        () => {},
      )
    })
    await this.#read()
  }

  close(): void {
    this.#isClosed = true
    this.#watcher?.close()
  }

  async #read(): Promise<void> {
    const path = `${this.#folder}/${FILE}`
    await this.#troubles.attempt(`read ${path}`, () =>
      this.#turns.take(async () => {
        const text = await textIn(path)
        if (text === this.text || this.#isClosed) return
        this.text = text
        this.#onChange()
      }),
    )
  }
}
