import { posix } from 'node:path'

export const FOLDER = '/coreos.com/updateengine/rebootlock'

/** `Places` says where the reboot lock of a group of machines is in etcd, and what we keep beside it. */
export class Places {
  readonly #folder: string

  /** @param group `''` for the machines without one */
  constructor(group: string) {
    this.#folder = group === '' ? FOLDER : posix.join(FOLDER, 'groups', queryEscape(group))
  }

  /** The original's only key. */
  get semaphore(): string {
    return `${this.#folder}/semaphore`
  }

  /** Our addition: the time at which each holder took the lock. */
  get holders(): string {
    return `${this.#folder}/since`
  }

  since(machine: string): string {
    return `${this.holders}/${queryEscape(machine)}`
  }

  /** Our addition: versions that fell back somewhere. All groups share the list, since a bad version is bad for all. */
  get failures(): string {
    return `${FOLDER}/failed`
  }

  failure(version: string): string {
    return `${this.failures}/${queryEscape(version)}`
  }
}

/** `queryEscape` escapes part of a key as the original does: a space becomes `+`. */
export function queryEscape(text: string): string {
  return encodeURIComponent(text.toWellFormed())
    .replaceAll('%20', '+')
    .replaceAll(/[!'()*]/g, char => `%${char.charCodeAt(0).toString(16).toUpperCase()}`)
}
