// The files of the kernel about a container. Its processes may end at any time, and all is then empty.

import { readFile } from 'node:fs/promises'

const LISTENING = '0A'
/** In /proc/net, an address is in hex, and each group of four bytes is reversed. */
const LOOPBACK = /^(0{16}FFFF0000)?[0-9A-F]{6}7F$|^0{24}01000000$/
/** Docker's name server listens at this address in each container. */
const DOCKERS_OWN = '0B00007F'

/** `Inside` reads the files of the kernel about one running container. */
export class Inside {
  readonly #root: string
  readonly #id: string
  readonly #pid: number

  constructor(root: string, { Id, State }: { Id: string; State: { Pid: number } }) {
    this.#root = root
    this.#id = Id
    this.#pid = State.Pid
  }

  /** As in `docker stats`, the cache that the kernel can drop at once does not count. */
  async memoryBytes(): Promise<number | undefined> {
    const used = await this.#ofGroup('memory.current')
    const cache = /^inactive_file (\d+)/m.exec(await this.#ofGroup('memory.stat'))?.[1] ?? 0
    return used === '' ? undefined : Math.max(0, Number(used) - Number(cache))
  }

  /** Returns the memory that it needs on any machine. The cache of files grows into whatever is free. */
  async heldBytes(): Promise<number> {
    const figures = (await this.#ofGroup('memory.stat')).matchAll(/^(?:anon|shmem) (\d+)/gm)
    return figures.reduce((sum, [, bytes]) => sum + Number(bytes), 0)
  }

  /** The first process comes first. */
  async processes(): Promise<number[]> {
    const others = (await this.#ofGroup('cgroup.procs')).match(/\d+/g) ?? []
    return [...new Set([this.#pid, ...others.map(Number)])]
  }

  /** Returns its open TCP ports, as `80` or `127.0.0.1:9229`. */
  async ports(): Promise<string[]> {
    const table = `${await this.ofProcess('net/tcp')}\n${await this.ofProcess('net/tcp6')}`
    const ports = table.split('\n').flatMap(line => {
      const [, local = '', , state] = line.trim().split(/ +/)
      const [address = '', port = ''] = local.split(':')
      if (state !== LISTENING || address === DOCKERS_OWN) return []
      return `${LOOPBACK.test(address) ? '127.0.0.1:' : ''}${Number.parseInt(port, 16)}`
    })
    return [...new Set(ports)].sort()
  }

  ofProcess(file: string, pid = this.#pid): Promise<string> {
    return this.#read(`/proc/${pid}/${file}`)
  }

  /** The first process may have moved into a group below the container's. */
  async #ofGroup(file: string): Promise<string> {
    const group = new RegExp(`^0::(/.*?${this.#id}[^/\n]*)`, 'm').exec(await this.ofProcess('cgroup'))?.[1]
    return group === undefined ? '' : await this.#read(`/sys/fs/cgroup${group}/${file}`)
  }

  #read(path: string): Promise<string> {
    return readFile(this.#root + path, 'utf8').catch(() => '')
  }
}
