import type { StreamEvents } from '../api.ts'
import { parseVisible } from './visible.ts'

/** The delay before a retry after the server refused the stream. The browser retries a lost connection itself. */
const RETRY_MS = 5_000

export interface Listener {
  /** The stream has opened or reopened. It does not replay earlier events. */
  opened(): void
  lost(): void
  event<Name extends keyof StreamEvents>(name: Name, value: StreamEvents[Name]): void
}

/** The server's events, for as long as the page is open. */
export class Live {
  readonly #listener: Listener
  #source: EventSource | undefined
  #retry: ReturnType<typeof setTimeout> | undefined

  constructor(listener: Listener) {
    this.#listener = listener
  }

  /** Opens or reopens the stream. */
  open(): void {
    this.close()
    const source = new EventSource('api/v1/stream')
    this.#source = source
    source.onopen = () => this.#listener.opened()
    source.onerror = () => {
      this.#listener.lost()
      if (source.readyState === EventSource.CLOSED) this.#retry = setTimeout(() => this.open(), RETRY_MS)
    }
    for (const name of ['group', 'machine', 'happening', 'channels', 'missed'] as const)
      source.addEventListener(name, event =>
        this.#listener.event(name, parseVisible(event.data) as StreamEvents[typeof name]),
      )
  }

  close(): void {
    clearTimeout(this.#retry)
    this.#source?.close()
  }
}
