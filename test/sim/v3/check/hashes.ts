import type { StoreHash } from '../../../../daemons/etcd/mvcc/view.ts'
import { Violation } from '../../check/violation.ts'
import type { Paths } from '../paths.ts'

/** `HashChecker` keeps the first hash of each pair of revision and compaction mark, and compares all later ones. */
export class HashChecker {
  readonly #paths: Paths
  readonly #first = new Map<string, { hash: number; by: string }>()

  constructor(paths: Paths) {
    this.#paths = paths
  }

  /** `hashed` takes a member's answer. */
  hashed(id: string, { hash, revision, compactRevision }: StoreHash): void {
    const at = `revision ${revision}, compacted at ${compactRevision}`
    const first = this.#first.get(at)
    if (first === undefined) this.#first.set(at, { hash, by: id })
    else if (first.hash === hash) this.#paths.fired('hashes-compared')
    else throw new Violation('equal-hash', `${id} has hash ${hash} of ${at}; ${first.by} had ${first.hash}`)
  }
}
