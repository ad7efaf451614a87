import type { Name } from './entry.ts'
import { tokenOf } from './tokens.ts'

/** The directories of fleet, discovery and the mesh. */
export const OUR_HIDDEN: readonly Name[] = ['/_coreos.com', '/_etcd', '/_orlop']
const IN_TOKEN = ['_config', '_state']

/** v2 lists no name that begins with `_`. `HiddenNames` knows which of them are worth asking for. */
export class HiddenNames {
  readonly #byDirectory = new Map<Name, Set<Name>>()

  constructor(known: readonly Name[]) {
    for (const name of [...OUR_HIDDEN, ...known]) this.learn(name)
  }

  /** `learn` notes the hidden parts of a path. */
  learn(name: Name): void {
    for (const { index, 0: part } of name.matchAll(/(?<=\/)_[^/]*/g)) {
      const directory = name.slice(0, index)
      this.#byDirectory.set(directory, (this.#byDirectory.get(directory) ?? new Set()).add(directory + part))
    }
  }

  /** `within` returns the paths to ask for in a directory, whose name ends in a slash. */
  within(directory: Name): Name[] {
    const ofToken = tokenOf(directory) === directory ? IN_TOKEN.map(part => directory + part) : []
    return [...new Set([...ofToken, ...(this.#byDirectory.get(directory) ?? [])])]
  }
}
