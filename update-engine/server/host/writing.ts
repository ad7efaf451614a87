import { once } from 'node:events'
import { Worker } from 'node:worker_threads'
import { program } from './thread/program.ts'
import type { Batch } from './writer.ts'

/** `Writing` writes batches in order. `write` returns an error message for a batch that failed. */
export interface Writing {
  write(batch: Batch): Promise<string | undefined>
  close(): Promise<void>
}

/** Writes in its own thread, so that a slow disk delays only the requests that wait for it. */
export class WritingThread implements Writing {
  readonly #worker: Worker
  readonly #waiting: ((problem: string | undefined) => void)[] = []

  constructor(folder: string) {
    this.#worker = new Worker(program, { eval: typeof program === 'string', workerData: folder })
    // Answers come in the order of the batches.
    this.#worker.on('message', (problem: string | undefined) => this.#waiting.shift()!(problem))
    // An error in the worker is a bug, and is thrown as it would be in this thread.
    this.#worker.on('error', error => {
      throw error
    })
  }

  write(batch: Batch): Promise<string | undefined> {
    return new Promise(resolve => {
      this.#waiting.push(resolve)
      this.#worker.postMessage(batch)
    })
  }

  async close(): Promise<void> {
    const ended = once(this.#worker, 'exit')
    this.#worker.postMessage('close')
    await ended
  }
}
