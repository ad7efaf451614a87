import assert from 'node:assert'
import type { Answer } from '../env.ts'
import { Export } from './export.ts'
import type { Segment } from './files/segment.ts'
import type { Frozen, StoreExport } from './hosted.ts'
import { encodeManifest } from './manifest.ts'
import type { Parts } from './parts.ts'
import type { State } from './state.ts'

/** `FrozenState` is the manifest of one moment, with a hold on the segments that it names. */
export class FrozenState implements Frozen {
  readonly manifest: Uint8Array
  readonly revision: number
  readonly segments: readonly Segment[]
  isReleased = false
  /** The state of an import, until it is installed. */
  imported: State | undefined
  readonly #parts: Parts
  readonly #lengths: readonly number[]

  constructor(parts: Parts, state: State) {
    const { revision, compactRevision, sweptRevision, alarms, segments } = state
    const leases = [...state.leases.values()]
    this.manifest = encodeManifest({ revision, compactRevision, sweptRevision, leases, alarms, segments })
    this.revision = revision
    this.segments = [...segments]
    this.#parts = parts
    this.#lengths = segments.map(({ length }) => length)
    parts.folder.hold(segments)
  }

  sync(done: Answer): void {
    assert(!this.isReleased, 'a frozen state is synced before its release')
    const { folder, tail } = this.#parts
    const { segments } = this
    folder.hold(segments)
    const finish: Answer = error => {
      folder.drop(segments)
      done(error)
    }
    const sync: Answer = error => {
      if (error === undefined) folder.lane.run(folder.sync(segments), finish)
      else finish(error)
    }
    if (segments.every(({ written }, at) => written >= this.#lengths[at]!)) sync(undefined)
    else tail.flush(sync)
  }

  export(): StoreExport {
    assert(!this.isReleased, 'a frozen state is exported before its release')
    return new Export(this.#parts.folder, this.manifest, this.segments, this.#lengths)
  }

  release(): void {
    if (this.isReleased) return
    const { folder } = this.#parts
    this.isReleased = true
    this.imported = undefined
    folder.drop(this.segments)
    folder.events.changed()
  }
}
