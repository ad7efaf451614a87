import { type Catalog, emptyCatalog, readCatalog } from './catalog.ts'
import { lineOf } from './database.ts'

/** `Shelf` keeps the catalog of the folders of releases up to date, and logs each of its warnings once. */
export class Shelf {
  catalog: Catalog
  readonly #now: () => number
  readonly #log: (line: string) => void
  readonly #onRead: (catalog: Catalog) => void
  #logged: ReadonlySet<string> = new Set()
  #reading: Promise<void> = Promise.resolve()
  #next: Promise<Catalog> | undefined

  constructor(
    folders: readonly string[],
    now: () => number,
    log: (line: string) => void,
    onRead: (catalog: Catalog) => void,
  ) {
    this.catalog = emptyCatalog(folders)
    this.#now = now
    this.#log = log
    this.#onRead = onRead
  }

  /** Reads the folders as they are now. Callers that arrive during one reading share the next. */
  refresh(): Promise<Catalog> {
    this.#next ??= this.#reading.then(async () => {
      this.#next = undefined
      this.#reading = this.#read()
      await this.#reading
      return this.catalog
    })
    return this.#next
  }

  /** Waits for the readings that have begun, which report to a state that is about to close. */
  async close(): Promise<void> {
    await this.#next
    await this.#reading
  }

  async #read(): Promise<void> {
    try {
      this.catalog = await readCatalog(this.catalog.folders, this.#now())
    } catch (error) {
      const problems = [`cannot read the release folders: ${lineOf(error)}`]
      this.catalog = { ...this.catalog, problems, warnings: problems }
    }
    try {
      this.#onRead(this.catalog)
    } catch (error) {
      // A rejection would end all further readings.
      this.#log(`internal error: ${lineOf(error)}`)
    }
    const { warnings } = this.catalog
    for (const line of warnings) if (!this.#logged.has(line)) this.#log(line)
    this.#logged = new Set(warnings)
  }
}
