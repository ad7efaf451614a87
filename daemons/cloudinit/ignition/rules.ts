import { posix } from 'node:path'
import { whyGone } from '../cloudconfig/retired-units.ts'
import { keyLine } from '../cloudconfig/sshkey.ts'
import { hasInstall } from '../cloudconfig/unitfile.ts'
import type { View } from '../cloudconfig/view.ts'
import { looksOctal } from '../plan/mode.ts'
import type { Origin } from '../plan/plan.ts'
import type { Finding, Severity } from '../plan/report.ts'
import type { Language } from './check.ts'

const UNIT_NAME =
  /^[A-Za-z0-9:_.\\-]+(@[A-Za-z0-9:_.\\-]*)?\.(service|socket|device|mount|automount|swap|target|path|timer|slice|scope)$/
const NETWORK_UNIT = /\.(network|netdev|link)$/
const DROP_IN = /^[^/]+\.conf$/
const KEY =
  /^(?:[^"\s]*(?:"[^"]*"[^"\s]*)*\s+)?((ssh|ecdsa|sk)-[\w@.-]+)\s+[A-Za-z0-9+/]+={0,2}([ \t][^\0-\x08\x0a-\x1f\x7f]*)?$/
/** Matches a crypt(5) hash or a locked password. */
const PASSWORD = /^([!*].*|\$[A-Za-z0-9]+\$.+|_[./A-Za-z0-9]{19}|[./A-Za-z0-9]{13})$/
/** Characters of a label in each format. */
const LABEL_MAX: Readonly<Record<string, number>> = { ext4: 16, xfs: 12, btrfs: 255, vfat: 11, swap: 15 }
const SHOWN_MAX = 40

/** `checkRules` checks the rules that the schema cannot express: paths, names and conflicting settings. */
export function checkRules(config: View, language: Language): Finding[] {
  const rules = new Rules(language)
  rules.storage(config.map('storage'))
  rules.units(config.map('systemd').maps('units'))
  rules.people(config.map('passwd'))
  return rules.findings
}

class Rules {
  readonly findings: Finding[] = []
  readonly #language: Language

  constructor(language: Language) {
    this.#language = language
  }

  storage(storage: View): void {
    const leaves = new Map<string, string>()
    for (const file of storage.maps('files')) this.#leaf(leaves, file, 'a file')
    for (const link of storage.maps('links')) this.#leaf(leaves, link, 'a link')
    const nodes = ['files', 'directories', 'links'].flatMap(list => storage.maps(list))
    const above = leavesAbove(
      nodes.flatMap(node => node.text('path') ?? []),
      leaves,
    )
    for (const node of nodes) this.#node(node, leaves, above)
    for (const file of storage.maps('files'))
      if (file.flag('overwrite') === true && !this.#hasContents(file))
        this.#error('overwrite needs contents', file.at('overwrite'))
    for (const list of ['disks', 'filesystems']) this.#unique(storage.maps(list), 'device')
    for (const list of ['raid', 'luks']) this.#unique(storage.maps(list), 'name')
    for (const filesystem of storage.maps('filesystems')) this.#filesystem(filesystem)
  }

  units(units: readonly View[]): void {
    this.#unique(units, 'name')
    for (const unit of units) {
      const name = unit.text('name') ?? ''
      const at = unit.at('name')
      if (NETWORK_UNIT.test(name))
        this.#error(`${shorten(name)} is for systemd-networkd: write a file /etc/systemd/network/${name}`, at)
      else if (name !== '' && !UNIT_NAME.test(name))
        this.#error(`invalid unit name '${shorten(name)}': expected a name such as hello.service`, at)
      const content = unit.text('contents')
      const isNeeded = unit.flag('enabled') === true || unit.maps('dropins').length > 0
      const gone = isNeeded && content === undefined ? whyGone(name) : undefined
      if (gone !== undefined) this.#add('warning', `${name}: ${gone}`, at)
      if (unit.flag('enabled') === true && content !== undefined && !hasInstall(content))
        this.#add(
          'warning',
          `${shorten(name)}: enabled does nothing without an [Install] section`,
          unit.at('enabled'),
        )
      this.#unique(unit.maps('dropins'), 'name')
      for (const dropIn of unit.maps('dropins'))
        if (!DROP_IN.test(dropIn.text('name') ?? ''))
          this.#error('a drop-in needs a file name that ends in .conf', dropIn.at('name'))
    }
  }

  people(passwd: View): void {
    for (const list of ['users', 'groups']) {
      this.#unique(passwd.maps(list), 'name')
      for (const one of passwd.maps(list)) {
        const hash = one.text('password_hash')
        const key = this.#language === 'butane' ? 'password_hash' : 'passwordHash'
        if (hash !== undefined && !PASSWORD.test(hash))
          this.#error(`${key} must be a hash of crypt(5), such as from mkpasswd`, one.at('password_hash'))
      }
    }
    for (const user of passwd.maps('users'))
      for (const { text, origin } of user.texts('ssh_authorized_keys'))
        if (/[\r\n]/.test(text.trim())) this.#error('an SSH key must be a single line', origin)
        else if (!KEY.test(keyLine(text)))
          this.#add('warning', `'${shorten(text)}' is not an SSH public key`, origin)
  }

  /** Records a path that cannot have children. */
  #leaf(leaves: Map<string, string>, node: View, what: string): void {
    const path = node.text('path')
    if (path !== undefined) leaves.set(path, what)
  }

  #node(node: View, leaves: ReadonlyMap<string, string>, leafAbove: ReadonlyMap<string, string>): void {
    const path = node.text('path')
    if (path?.startsWith('/')) {
      const clean = posix.normalize(path).replace(/(.)\/$/, '$1')
      if (clean !== path) this.#error(`'${shorten(path)}' must be written ${shorten(clean)}`, node.at('path'))
      const above = leafAbove.get(path)
      if (above !== undefined)
        this.#error(
          `${shorten(path)} is below ${shorten(above)}, which is ${leaves.get(above)} here`,
          node.at('path'),
        )
    }
    for (const key of ['user', 'group']) {
      const owner = node.map(key)
      if (owner.has('name') && owner.has('id'))
        this.#error(`${key} has a name and an id: one is enough`, owner.origin)
    }
    const mode = node.text('mode') ?? ''
    if (looksOctal(mode)) {
      const is = Number(mode).toString(8).padStart(4, '0')
      const written =
        this.#language === 'butane' ? `write 0${mode}` : `0${mode} is written ${Number.parseInt(mode, 8)}`
      this.#add('warning', `mode is decimal: ${mode} is ${is}; ${written}`, node.at('mode'))
    }
  }

  #hasContents(file: View): boolean {
    const contents = file.map('contents')
    return ['source', 'inline', 'local'].some(key => contents.has(key))
  }

  #filesystem(filesystem: View): void {
    const device = filesystem.text('device')
    if (device !== undefined && !device.startsWith('/'))
      this.#error(`device '${shorten(device)}' must begin with /`, filesystem.at('device'))
    const format = filesystem.text('format') ?? ''
    const label = filesystem.text('label') ?? ''
    const max = Object.hasOwn(LABEL_MAX, format) ? LABEL_MAX[format]! : Number.POSITIVE_INFINITY
    if (Buffer.byteLength(label) > max)
      this.#error(`a label of ${format} has at most ${max} characters`, filesystem.at('label'))
  }

  /** Reports duplicates in a list. File paths are checked later, when they become steps. */
  #unique(list: readonly View[], key: string): void {
    const before = new Map<string, Origin>()
    for (const one of list) {
      const text = one.text(key)
      if (text === undefined) continue
      const other = before.get(text)
      if (other !== undefined)
        this.#error(`'${shorten(text)}' is already defined in line ${other.line}`, one.at(key))
      before.set(text, one.at(key))
    }
  }

  #error(message: string, origin: Origin): void {
    this.#add('error', message, origin)
  }

  #add(severity: Severity, message: string, origin: Origin): void {
    this.findings.push({ severity, message, ...origin })
  }
}

/** Finds the nearest leaf above each path. In sorted order, all that is below a path follows it directly. */
function leavesAbove(paths: readonly string[], leaves: ReadonlyMap<string, string>): Map<string, string> {
  const found = new Map<string, string>()
  const open: string[] = []
  for (const folder of [...new Set(paths)].map(path => `${path}/`).sort()) {
    while (open.length > 0 && !folder.startsWith(open.at(-1)!)) open.pop()
    const path = folder.slice(0, -1)
    if (open.length > 0) found.set(path, open.at(-1)!.slice(0, -1))
    if (leaves.has(path)) open.push(folder)
  }
  return found
}

/** `shorten` makes untrusted text fit into one line of a message. */
function shorten(text: string): string {
  const line = text.slice(0, SHOWN_MAX + 1).replaceAll(/[^\x20-\x7e\u00a0-\uffff]/g, '?')
  return line.length > SHOWN_MAX ? `${line.slice(0, SHOWN_MAX)}…` : line
}
