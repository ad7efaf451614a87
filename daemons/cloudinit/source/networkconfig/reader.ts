import type { Text, Value } from '../../cloudconfig/document.ts'
import { isNothing } from '../../cloudconfig/scalar.ts'
import { View } from '../../cloudconfig/view.ts'
import type { Warn } from '../../metadata/json.ts'
import type { Origin } from '../../plan/plan.ts'
import { addressFamily, hardwareAddress, maskBits } from '../address.ts'
import { DOMAIN, type Interface, makeInterface } from '../networkd.ts'
import { shown } from '../shown.ts'

/** The limit on each list, and on the cards. */
const ITEMS_MAX = 256
const PROBLEMS_MAX = 20
const NAME = /^[A-Za-z0-9_.*?[\]-]{1,64}$/
const MTU_MIN = 68
const MTU_MAX = 65_535
const METRIC_MAX = 2 ** 32 - 1

/** `NetworkReader` holds what both versions of network-config share. It reports an invalid value and leaves it out. */
export class NetworkReader {
  readonly interfaces: Interface[] = []
  /** Name servers and search domains for all cards. */
  readonly common: Pick<Interface, 'dns' | 'domains'> = { dns: [], domains: [] }
  readonly problems: string[] = []
  readonly #warn: Warn

  constructor(warn: Warn) {
    this.#warn = warn
  }

  /** Reports something that was meant to have an effect and has none. */
  problem({ line }: Origin, text: string): undefined {
    if (this.problems.length < PROBLEMS_MAX) this.problems.push(`line ${line}: ${shown(text)}`)
    else this.problems[PROBLEMS_MAX] = 'further problems are not shown'
    return undefined
  }

  /** Returns a map, and warns of each key that is not among the known ones, which have `_` for `-`. */
  map(value: Value | undefined, known: readonly string[]): View {
    for (const { key, name, origin } of this.entries(value))
      if (!known.includes(key)) this.#warn(`line ${origin.line}: '${name}' is not supported and is ignored`)
    return new View(value)
  }

  /** The entries of a map. */
  entries(value: Value | undefined) {
    if (value?.kind === 'map') return this.#bounded(value.entries, value.origin)
    if (value !== undefined && !isNothing(value))
      this.problem(value.origin, `${value.origin.path} must be a map`)
    return []
  }

  /** The items of a list. A single value counts as a list of one. */
  items(holder: View, key: string): Value[] {
    const value = holder.value(key)
    if (value === undefined) return []
    return value.kind === 'list' ? this.#bounded(value.items, value.origin) : [value]
  }

  /** Adds a card that is matched by its hardware address, or else by its name. */
  card(label: string, holder: View, macKey: string, name: string | undefined): Interface | undefined {
    const written = holder.line(macKey)
    const mac = written === undefined ? undefined : hardwareAddress(written)
    if (holder.has(macKey) && mac === undefined)
      return this.problem(holder.at(macKey), `invalid hardware address '${written ?? ''}'`)
    if (mac === undefined && !NAME.test(name ?? ''))
      return this.problem(holder.origin, 'an interface needs a hardware address or a valid name')
    const made = makeInterface(
      label.slice(0, 64),
      mac === undefined ? { name: name! } : { mac, isCard: true },
    )
    made.asksAsImage = true
    this.interfaces.push(made)
    return made
  }

  /** Takes `mtu`. */
  mtu(made: Interface, holder: View): void {
    const mtu = this.#number(holder, 'mtu', MTU_MIN, MTU_MAX)
    if (mtu !== undefined) made.mtu = mtu
  }

  /** A boolean; undefined when it is unset or invalid. */
  flag(holder: View, key: string): boolean | undefined {
    const flag = holder.flag(key)
    if (flag === undefined && holder.has(key)) this.problem(holder.at(key), `${key} must be true or false`)
    return flag
  }

  /** `ADDRESS/BITS` of an address that has its bits, or a netmask beside it. */
  prefix(text: string, netmask: string | undefined, origin: Origin): string | undefined {
    const [host = '', own, ...more] = text.split('/')
    const family = addressFamily(host)
    if (family === 0 || more.length > 0) return this.problem(origin, `invalid address '${text}'`)
    const bits = maskBits(own ?? netmask ?? '', family)
    return bits === undefined
      ? this.problem(origin, `'${text}' needs a valid netmask, or /BITS`)
      : `${host}/${bits}`
  }

  /** The valid addresses of a key, without bits. */
  addresses(holder: View, key: string): string[] {
    return this.#words(holder, key, 'address', word => addressFamily(word) !== 0)
  }

  /** The valid search domains of a key. */
  domains(holder: View, key: string): string[] {
    return this.#words(holder, key, 'domain', word => DOMAIN.test(word))
  }

  /** Adds a route, whose gateway and metric are in `holder`. */
  route(made: Interface, destination: string | undefined, holder: View, gatewayKey: string): void {
    const [gateway = ''] = this.addresses(holder, gatewayKey)
    if (destination === undefined || (gateway === '' && holder.has(gatewayKey))) return
    const metric = this.#number(holder, 'metric', 0, METRIC_MAX)
    made.routes.push({ destination, gateway, metric })
  }

  #number(holder: View, key: string, min: number, max: number): number | undefined {
    const number = holder.integer(key)
    if (!holder.has(key) || (number !== undefined && number >= min && number <= max)) return number
    return this.problem(holder.at(key), `${key} must be a number from ${min} to ${max}`)
  }

  #words(holder: View, key: string, what: string, isValid: (word: string) => boolean): string[] {
    return this.items(holder, key).flatMap(item => {
      const words = this.#bounded(textOf(item)?.text.match(/[^\s,]+/g) ?? [''], item.origin)
      const wrong = words.find(word => !isValid(word))
      if (wrong !== undefined) this.problem(item.origin, `invalid ${what} '${wrong}'`)
      return words.filter(isValid)
    })
  }

  #bounded<Item>(items: Item[], origin: Origin): Item[] {
    if (items.length > ITEMS_MAX) this.problem(origin, `more than ${ITEMS_MAX} entries; the rest is ignored`)
    return items.slice(0, ITEMS_MAX)
  }
}

/** A value if it is a text. */
export function textOf(value: Value): Text | undefined {
  return value.kind === 'text' ? value : undefined
}

/** Turns on DHCP for one more family. */
export function addDhcp(made: Interface, family: 'ipv4' | 'ipv6'): void {
  made.dhcp = made.dhcp === 'no' || made.dhcp === family ? family : 'yes'
}
