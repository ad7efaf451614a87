import type { Entry } from './entry.ts'

/** A `Source` gives the entries of a plan in the order of their names. Its methods throw `CopyError`. */
export interface Source {
  /** `open` makes the first contact, and returns the present revision or index. */
  open(): Promise<number>
  /** `read` reads at a revision that `open` returned, if the API has revisions; without one, the present keys. */
  read(revision?: number): AsyncGenerator<Entry>
}

/** A `Destination` remembers its own writes, and can take them back. */
export interface Destination extends Source {
  /** `expect` announces entries before anything is written, and refuses those that clash with something there. */
  expect(entries: readonly Entry[]): Promise<void>
  /** `write` creates keys, and overwrites none. An interrupt lets it finish, so that its outcome is known. */
  write(entries: readonly Entry[]): Promise<void>
  /** `finish` writes the things that belong to no key, and returns the number of leases of the whole copy. */
  finish(): Promise<number>
  isOwn(entry: Entry): boolean
  /** `isTouched` is true once a write was sent. */
  readonly isTouched: boolean
  /** `undo` removes the keys that this copy wrote and nobody has changed since. It may be called again. */
  undo(removed: (keys: number) => void): Promise<void>
  /** `removal` returns the arguments of the etcdctl commands that do it by hand. */
  removal(): string[][]
}
