import type { Folder } from './files/folder.ts'
import type { Tail } from './files/tail.ts'
import type { State } from './state.ts'
import type { StoreStatistics } from './view.ts'

/** `Parts` is what the workers of one store share. */
export interface Parts {
  /** Installing a snapshot replaces it, so workers do not keep it. */
  state: State
  readonly folder: Folder
  readonly tail: Tail
  readonly statistics: StoreStatistics
  /** `wake` asks for a turn. */
  wake(): void
}
