import type { TestFleet } from './fleet.ts'

const DAY_MS = 86_400_000

/** `Word` is a unit state or launch marker that a machine has published in the registry. */
export interface Word {
  /** `a.service on m1`, or `a.service launched by m1`. */
  text: string
  machineId: string
  /** Milliseconds until it ends; Infinity for never. */
  lifeMs: number
}

/** `wordsOf` lists all that machines have published about units, except the keys for old daemons. */
export function wordsOf({ etcd, keys }: TestFleet): Word[] {
  const words: Word[] = []
  const add = (text: string, machineId: string, key: string): void =>
    void words.push({ text: `${text} ${machineId}`, machineId, lifeMs: etcd.lifeOf(key)! })
  for (const name of etcd.names(keys.states))
    for (const id of etcd.names(keys.statesOf(name))) add(`${name} on`, id, keys.state(name, id))
  for (const name of etcd.names(keys.jobs)) {
    const key = keys.jobKey(name, 'job-state')
    const id = etcd.peek(key)
    if (id !== undefined) add(`${name} launched by`, id, key)
  }
  return words
}

/** `isKeptWord` says whether the key's TTL outlasts any test. */
export function isKeptWord({ lifeMs }: Word): boolean {
  return lifeMs > DAY_MS
}
