import { request } from '#lib/http/host/client.ts'

/** A key of etcd. */
interface Node {
  key: string
  value: string
}

const EACH_MS = 1000
const ANSWER_MS_MAX = 5000
const FOLDER = '/coreos.com/updateengine/rebootlock'

/** Asks a service each second, as somebody behind a load balancer would: any instance will do. */
export class Prober {
  readonly #urls: readonly string[]
  #timer: NodeJS.Timeout | undefined
  asked = 0
  missed = 0

  constructor(urls: readonly string[]) {
    this.#urls = urls
  }

  /** `answers` tells whether one of them answers. */
  async answers(): Promise<boolean> {
    const all = this.#urls.map(async url => {
      const { status } = await request({ url, timeoutMs: ANSWER_MS_MAX })
      if (status !== 200) throw new Error(String(status))
    })
    return await Promise.any(all).then(
      () => true,
      () => false,
    )
  }

  start(): void {
    this.#timer = setInterval(async () => {
      this.asked++
      if (!(await this.answers())) this.missed++
    }, EACH_MS)
  }

  stop(): void {
    clearInterval(this.#timer)
  }
}

/** `LockWatch` polls the holders of the reboot lock from any etcd member that answers. */
export class LockWatch {
  readonly #urls: readonly string[]
  readonly #tell: (line: string) => void
  #timer: NodeJS.Timeout | undefined
  holders: string[] = []
  /** Versions that fell back somewhere, with the reason. */
  readonly failed = new Map<string, string>()
  holdersMax = 0
  looked = 0

  constructor(urls: readonly string[], tell: (line: string) => void) {
    this.#urls = urls
    this.#tell = tell
  }

  start(): void {
    this.#timer = setInterval(() => void this.#look(), EACH_MS)
  }

  stop(): void {
    clearInterval(this.#timer)
  }

  async #look(): Promise<void> {
    const all = this.#urls.map(async url => {
      const { body, status } = await request({
        url: `${url}/v2/keys${FOLDER}?recursive=true`,
        timeoutMs: ANSWER_MS_MAX,
      })
      if (status !== 200) throw new Error(String(status))
      return JSON.parse(body.toString('utf8')).node.nodes as { key: string; value?: string; nodes?: Node[] }[]
    })
    const nodes = await Promise.any(all).catch(() => undefined)
    const semaphore = nodes?.find(({ key }) => key === `${FOLDER}/semaphore`)
    if (nodes === undefined || semaphore === undefined) return
    for (const { key, value } of nodes.find(node => node.key === `${FOLDER}/failed`)?.nodes ?? [])
      this.failed.set(key.slice(`${FOLDER}/failed/`.length), JSON.parse(value).reason)
    const holders: string[] = JSON.parse(semaphore.value!).holders ?? []
    this.looked++
    this.holdersMax = Math.max(this.holdersMax, holders.length)
    if (holders.join() !== this.holders.join())
      this.#tell(holders.length === 0 ? 'the reboot lock is free' : `the reboot lock: ${holders.join(', ')}`)
    this.holders = holders
  }
}
