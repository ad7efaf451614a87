import type { Answer, Disk, DiskError, Env } from '../env.ts'
import type { Frozen, HostedStore, StoreOptions } from '../mvcc/hosted.ts'
import { createStore } from '../mvcc/store.ts'

/** `Clock` is the rest of the environment that a v3 store needs beside a disk. */
export type Clock = Pick<Env, 'now' | 'setTimer' | 'random'>

/** `clockOf` serves a caller that has only a disk. Its timers fire with the disk's next answer. */
export function clockOf(disk: Disk): Clock {
  const setTimer: Clock['setTimer'] = (_delayMs, callback) => {
    let isCancelled = false
    disk.list('.', () => isCancelled || callback())
    return () => {
      isCancelled = true
    }
  }
  return { now: () => 0, random: () => 0, setTimer }
}

/**
 * `openOffline` opens a v3 store that no member hosts, and gives it its turns until it is closed.
 *
 * @param failed gets the damage or disk error that the store meets after it was opened
 */
export function openOffline(
  env: Clock & { disk: Disk },
  options: StoreOptions & { manifest?: Uint8Array | undefined; failed: (error: DiskError) => void },
  done: Answer<HostedStore>,
): void {
  const store = createStore(env, options)
  store.open(options.manifest, error => {
    if (error !== undefined) return store.close(() => done(error, undefined as never))
    store.start({ wake: () => void env.setTimer(0, () => store.turn()), failed: options.failed })
    done(undefined, store)
  })
}

/** `copyStore` writes a frozen state into the folder of another store, checks it, and answers with its new manifest. */
export function copyStore(frozen: Frozen, to: HostedStore, done: Answer<Uint8Array>): void {
  const source = frozen.export()
  const target = to.receive()
  const fail = (error: DiskError): void => {
    source.close()
    done(error, undefined as never)
  }
  const step = (): void =>
    source.next((error, piece) => {
      if (error !== undefined) {
        target.abort()
        return fail(error)
      }
      if (piece !== undefined)
        return target.write(piece, error => (error === undefined ? step() : fail(error)))
      source.close()
      target.finish((error, copy) => done(error, copy?.manifest))
    })
  step()
}
