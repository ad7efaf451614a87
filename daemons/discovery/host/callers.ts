import { BlockList, isIP, isIPv4 } from 'node:net'
import { UserError } from '#lib/errors.ts'
import type { Request } from '#lib/http/request.ts'

const PROXIES_MAX = 16

/** `Callers` finds a client's address, also behind proxies, whose clients would otherwise count as one. */
export class Callers {
  readonly #proxies = new BlockList()

  /**
   * @param proxies trusted addresses and networks; any other sender may forge the header
   * @throws UserError for an entry that is neither an address nor a network
   */
  constructor(proxies: readonly string[]) {
    for (const text of proxies) {
      const [address = '', bits] = text.split('/')
      const family = isIPv4(address) ? 'ipv4' : 'ipv6'
      const bitsMax = family === 'ipv4' ? 32 : 128
      const isRight = isIP(address) !== 0 && (bits === undefined || /^\d{1,3}$/.test(bits))
      if (!isRight || Number(bits ?? 0) > bitsMax)
        throw new UserError(
          `--trusted-proxies: ${text} is not an IP address or a network, such as 10.0.0.0/8`,
        )
      this.#proxies.addSubnet(address, Number(bits ?? bitsMax), family)
    }
  }

  /** `of` returns the original client's address, as far as trusted proxies report it. */
  of(request: Request): string {
    let caller = request.peer?.address ?? ''
    const through = (request.header('x-forwarded-for') ?? '').split(',').slice(-PROXIES_MAX)
    // Each proxy appends the address that it received the request from.
    while (through.length > 0 && this.#isProxy(caller)) {
      const before = bare(through.pop()!)
      if (isIP(before) === 0) break
      caller = before
    }
    return caller
  }

  #isProxy(address: string): boolean {
    return isIP(address) !== 0 && this.#proxies.check(address, isIPv4(address) ? 'ipv4' : 'ipv6')
  }
}

/** `bare` strips the port that some proxies add: `10.0.0.1:4711`, `[::1]:4711`. */
function bare(text: string): string {
  const word = text.trim()
  return /^\[([^\]]+)\](?::\d+)?$/.exec(word)?.[1] ?? /^([\d.]+):\d+$/.exec(word)?.[1] ?? word
}
