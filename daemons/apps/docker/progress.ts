// How far a pull has come, by Docker's events.

import type { PullEvent } from './shapes.ts'

interface Layer {
  stage: 'awaited' | 'downloaded' | 'done'
  /** Packed. Both are 0 until the download begins, and for a layer that the machine has. */
  bytes: number
  size: number
}

const STAGES: ReadonlyMap<string, Layer['stage']> = new Map([
  ['Pulling fs layer', 'awaited'],
  ['Waiting', 'awaited'],
  ['Downloading', 'awaited'],
  ['Verifying Checksum', 'downloaded'],
  ['Download complete', 'downloaded'],
  ['Extracting', 'downloaded'],
  ['Pull complete', 'done'],
  ['Already exists', 'done'],
])

/** `PullProgress` follows the layers of one try of a pull. */
export class PullProgress {
  /** The lowest comes first, as Docker announces them. */
  readonly #layers = new Map<string, Layer>()

  /** Returns whether the event is news. With containerd's store, Docker repeats its events while nothing moves. */
  note({ id, status = '', progressDetail }: PullEvent): boolean {
    const stage = STAGES.get(status)
    if (id === undefined || stage === undefined) return true
    const old = this.#layers.get(id)
    // The numbers of `Extracting` count the same bytes again.
    const { current = old?.bytes ?? 0, total: size = old?.size ?? 0 } =
      (status === 'Downloading' && progressDetail) || {}
    const bytes = stage === 'awaited' ? current : Math.max(current, size)
    this.#layers.set(id, { stage, bytes, size })
    return stage !== old?.stage || bytes !== old.bytes
  }

  /** Docker unpacks the layers in order, each as soon as it is there. Meanwhile the registry need not send anything. */
  get isUnpacking(): boolean {
    return this.#layers.values().find(({ stage }) => stage !== 'done')?.stage === 'downloaded'
  }

  /** Such as `12.5 of 80.1 MB, 2 of 5 layers`; `''` until Docker names a layer. */
  get text(): string {
    const layers = [...this.#layers.values()]
    if (layers.length === 0) return ''
    const done = layers.filter(({ stage }) => stage === 'done').length
    const count = `${done} of ${layers.length} layers`
    const sum = (key: 'bytes' | 'size'): number => layers.reduce((all, layer) => all + layer[key], 0)
    if (sum('bytes') === 0) return count
    // Docker tells the size of a layer only when its download begins.
    const knowsSize = layers.every(({ stage, size }) => size > 0 || stage !== 'awaited')
    const whole = knowsSize && sum('size') > sum('bytes') ? ` of ${megabytes(sum('size'))}` : ''
    return `${megabytes(sum('bytes'))}${whole} MB, ${count}`
  }
}

/** `eventIn` reads a line of `docker pull`, which has no bytes without a terminal. */
export function eventIn(line: string): PullEvent {
  const [, id, status] = /^([0-9a-f]{12}): (.*)$/.exec(line) ?? []
  return id === undefined ? { status: line } : { id, status: status! }
}

function megabytes(bytes: number): string {
  return (Math.ceil(bytes / 1e5) / 10).toFixed(1)
}
