import type { Interface, NetworkFile } from './networkd.ts'
import { parseUnitSections } from './sections.ts'
import { shown } from './shown.ts'

export interface Card {
  name: string
  /** In lower case, with colons. */
  mac: string
  /** Further names that udev gave it, which `Name=` matches too. */
  aliases: string[]
  /** Its path in /sys/devices. */
  place: string
}

const PCI_ADDRESS = /[0-9a-f]{4,}:[0-9a-f]{2}:[0-9a-f]{2}\.[0-7]/g
/** A file without any of these keys may well be meant for devices that come later, such as those of containers. */
const CONNECTING = ['Address', 'DHCP', 'Bond', 'Bridge', 'VLAN']
const CARDS_SHOWN_MAX = 8

/** Cards in the order of their PCI addresses, which is that of a hypervisor's list. */
export function inPciOrder(cards: readonly Card[]): Card[] {
  const keyOf = ({ place }: Card) => `${place.match(PCI_ADDRESS)?.at(-1) ?? '~'} ${place}`
  return cards.toSorted((a, b) => (keyOf(a) < keyOf(b) ? -1 : 1))
}

/**
 * Platforms call the first card `eth0`, and this system `ens18` or the like. `matchNumbered` makes an interface that has
 * only such a name match the card of that number.
 *
 * @param cards in the order of `inPciOrder`
 */
export function matchNumbered(found: Interface, cards: readonly Card[]): void {
  const { name = '', mac } = found.match
  const number = /^eth(\d{1,3})$/.exec(name)?.[1]
  const card = number === undefined ? undefined : cards[Number(number)]
  if (card === undefined || mac !== undefined || found.device !== undefined) return
  if (cards.some(one => one.name === name)) return
  found.match = { mac: card.mac, isCard: true }
  found.asksAsImage = true
}

/** The cards that a `.network` file matches by name and hardware address; undefined if it matches by neither. */
export function cardsOf(content: string, cards: readonly Card[]): Card[] | undefined {
  const { names, macs } = matchOf(content)
  if (names.length + macs.length === 0 || names.some(name => name.startsWith('!'))) return undefined
  return cards.filter(
    ({ name, aliases, mac }) =>
      (names.length === 0 || names.some(glob => [name, ...aliases].some(one => fits(one, glob)))) &&
      (macs.length === 0 || macs.some(one => digitsOf(one) === digitsOf(mac))),
  )
}

/**
 * One line for each `.network` file that would connect a card and matches none.
 *
 * @param files all files of systemd-networkd: `.netdev` and `.link` files say which names will come
 * @param devices names of the virtual devices that exist
 */
export function unmatchedLines(
  files: readonly NetworkFile[],
  cards: readonly Card[],
  devices: readonly string[] = [],
): string[] {
  const coming = files.flatMap(({ name, content }) => {
    const section = name.endsWith('.netdev') ? 'NetDev' : name.endsWith('.link') ? 'Link' : undefined
    return section === undefined ? [] : parseUnitSections(content).words(section, 'Name')
  })
  const others = [...devices, ...coming].map(name => ({ name, mac: '', aliases: [], place: '' }))
  const all = [...cards, ...others]
  const listed = cards.slice(0, CARDS_SHOWN_MAX).map(({ name, mac }) => `${name} (${mac})`)
  if (cards.length > CARDS_SHOWN_MAX) listed.push(`${cards.length - CARDS_SHOWN_MAX} more`)
  const there =
    cards.length === 0
      ? 'there is none'
      : `there is ${listed.join(', ')}. An interface without a file uses DHCP`
  return files
    .filter(({ name, content }) => name.endsWith('.network') && connects(content))
    .filter(({ content }) => cardsOf(content, all)?.length === 0)
    .map(({ name, content }) => {
      const { names, macs } = matchOf(content)
      return `${shown(name)}: no network interface matches ${shown([...names, ...macs].join(' '))}; ${there}`
    })
}

function matchOf(content: string): { names: string[]; macs: string[] } {
  const { words } = parseUnitSections(content)
  const macs = [...words('Match', 'MACAddress'), ...words('Match', 'PermanentMACAddress')]
  return { names: words('Match', 'Name'), macs }
}

function connects(content: string): boolean {
  const { words } = parseUnitSections(content)
  const values = [...CONNECTING.flatMap(key => words('Network', key)), ...words('Address', 'Address')]
  return values.some(value => !/^(no|false|off)$/.test(value))
}

/** systemd takes colons, hyphens and dots between the digits. */
function digitsOf(mac: string): string {
  return mac.toLowerCase().replace(/[:.-]/g, '')
}

/** Matches a name against a pattern with `*`, `?` and `[…]`, in time linear in each of them. */
function fits(name: string, glob: string): boolean {
  let ends = new Set([0])
  for (const [token] of glob.matchAll(/\[[^\]]{1,64}\]|./g)) {
    if (ends.size === 0) return false
    const first = Math.min(...ends)
    ends = new Set(
      token === '*'
        ? Array.from({ length: name.length - first + 1 }, (_, more) => first + more)
        : [...ends].filter(at => at < name.length && takes(token, name[at]!)).map(at => at + 1),
    )
  }
  return ends.has(name.length)
}

function takes(token: string, letter: string): boolean {
  if (token.length === 1) return token === '?' || token === letter
  const isNegated = /^\[[!^]/.test(token)
  const ranges = token.slice(isNegated ? 2 : 1, -1).matchAll(/(.)(?:-(.))?/g)
  return isNegated !== [...ranges].some(([, from = '', to = from]) => from <= letter && letter <= to)
}
