import type { Value } from '../cloudconfig/document.ts'
import type { Origin } from '../plan/plan.ts'
import type { Finding, Severity } from '../plan/report.ts'
import { shown } from '../source/shown.ts'
import { mergeValues } from './merge.ts'
import { translateDisk } from './v2-disks.ts'
import { flagAt, mapAt, Part, resourceAt, textAt, withKeys, withoutKeys } from './values.ts'

/** `SYSROOT` is where the root was mounted while the original ran. */
const SYSROOT = '/sysroot'
/** Each entry is merged with all before it, so their number is bounded. */
const JOINED_MAX = 256
const NETWORK_FOLDER = '/etc/systemd/network'
/** The limit on a file name (NAME_MAX), and on a prefix: each is copied into every path below it. */
const NAME_LENGTH_MAX = 255
const NETWORK_FILE = /^[^/]+\.(network|netdev|link)$/

/**
 * `translateVersion2` converts Ignition 2 to Ignition 3, and reports changes of meaning. Keys have Butane's names, as
 * everywhere after the schema check. Origins still point into the document.
 */
export function translateVersion2(value: Value): { value: Value; findings: Finding[] } {
  const translation = new Translation()
  return { value: translation.config(value), findings: translation.findings }
}

class Translation {
  readonly findings: Finding[] = []
  /** The path prefix of each file system, by name; undefined where nothing can be written. */
  readonly #prefixes = new Map<string, string | undefined>([['root', '']])

  config(value: Value): Value {
    const config = new Part(value)
    const { origin } = config
    const sections = {
      ignition: this.#ignition(config),
      storage: this.#storage(config),
      systemd: this.#systemd(config.map('systemd')),
      passwd: this.#passwd(config.map('passwd')),
      // The additional sections of a Container Linux Config.
      coreos: config.find('coreos'),
    }
    return mapAt(sections, origin)
  }

  #ignition(config: Part): Value {
    const ignition = config.map('ignition')
    const references = ignition.map('config')
    if (references.maps('append').length > 0)
      this.#add(
        'warning',
        'append is merge in version 3: entries with the same path or name are merged',
        references.at('append'),
      )
    const merge = references.each('append', one => one.whole)
    const config3 = mapAt({ merge, replace: references.find('replace') }, references.origin)
    return mapAt({ version: textAt('3.4.0', ignition.at('version')), config: config3 }, ignition.origin)
  }

  #storage(config: Part): Value {
    const storage = config.map('storage')
    for (const filesystem of storage.maps('filesystems')) this.#prefix(filesystem)
    const files = [
      ...this.#files(storage.maps('files')),
      ...config
        .map('networkd')
        .maps('units')
        .flatMap(unit => this.#networkFiles(unit)),
    ]
    const lists = {
      disks: storage.each('disks', disk => translateDisk(disk, this.findings)),
      raid: storage.find('raid'),
      filesystems: storage.each('filesystems', one => this.#filesystem(one)),
      files: { kind: 'list', items: files, origin: storage.at('files') } as const,
      directories: this.#joined(
        storage.each('directories', one => this.#node(one)),
        'path',
      ),
      links: this.#joined(
        storage.each('links', one => this.#node(one)),
        'path',
      ),
    }
    return mapAt(lists, storage.origin)
  }

  /** Records a file system's prefix. Version 2 named a file system for each path; version 3 has one tree. */
  #prefix(filesystem: Part): void {
    const name = filesystem.text('name')
    if (name === undefined || this.#isTooLong(filesystem, 'path')) return
    const path = filesystem.text('path')
    const isBelow = path !== undefined && (path === SYSROOT || path.startsWith(`${SYSROOT}/`))
    this.#prefixes.set(name, isBelow ? path.slice(SYSROOT.length).replace(/\/$/, '') : undefined)
  }

  #filesystem(filesystem: Part): Value | undefined {
    if (!filesystem.has('mount')) return undefined
    const mount = filesystem.map('mount')
    const create = mount.map('create')
    if (create.flag('force') === true)
      this.#add('warning', 'create.force is wipeFilesystem in version 3', create.at('force'))
    const values = {
      ...mount.pick(['device', 'format', 'label', 'uuid']),
      wipe_filesystem: mount.find('wipe_filesystem') ?? create.find('force'),
      options: mount.find('options') ?? create.find('options'),
    }
    return mapAt(values, filesystem.origin)
  }

  /** Version 2 allowed several entries for one path. An appending entry is merged into the one before it. */
  #files(files: readonly Part[]): Value[] {
    const byPath = new Map<string, { value: Value; appended: Value[] }>()
    for (const file of files) {
      const value = this.#file(file)
      if (value === undefined) continue
      const path = new Part(value).text('path') ?? ''
      const contents = file.find('contents')
      const before = byPath.get(path)
      if (file.flag('append') === true) {
        if (file.flag('overwrite') === true)
          this.#add('error', 'append and overwrite are mutually exclusive', file.at('overwrite'))
        if (contents === undefined) continue
        if (before === undefined) byPath.set(path, { value, appended: [contents] })
        else before.appended.push(contents)
        continue
      }
      if (before !== undefined)
        this.#add('warning', `${path} is defined more than once: the last one is used`, file.at('path'))
      byPath.set(path, { value, appended: [] })
    }
    return [...byPath.values()].map(({ value, appended }) =>
      appended.length === 0
        ? value
        : withKeys(value, { append: { kind: 'list', items: appended, origin: value.origin } }),
    )
  }

  #file(file: Part): Value | undefined {
    const node = this.#node(file)
    if (node === undefined) return undefined
    if (file.flag('append') === true) return withoutKeys(node, ['append', 'overwrite', 'contents'])
    // In version 2, files overwrote by default, and a file without contents was empty.
    const isKept = file.flag('overwrite') === false
    const contents = file.map('contents').has('source')
      ? file.find('contents')
      : resourceAt(new Uint8Array(), file.origin)
    return withKeys(withoutKeys(node, ['append']), { overwrite: flagAt(!isKept, file.origin), contents })
  }

  /** A file, directory or link with the path that version 3 has for it. */
  #node(node: Part): Value | undefined {
    const filesystem = node.text('filesystem')
    const path = node.text('path')
    const prefix = filesystem === undefined ? undefined : this.#prefixes.get(filesystem)
    if (filesystem === undefined) this.#add('error', 'filesystem is missing, mostly "root"', node.origin)
    else if (prefix === undefined) {
      const known = this.#prefixes.has(filesystem)
      const why = known
        ? 'it is not mounted yet; write where it will be mounted'
        : 'there is no such file system'
      this.#add(
        'error',
        `not supported: a path on the file system "${filesystem}": ${why}`,
        node.at('filesystem'),
      )
    }
    if (prefix === undefined) return undefined
    const plain = withoutKeys(node.whole, ['filesystem'])
    return path === undefined || prefix === ''
      ? plain
      : withKeys(plain, { path: textAt(`${prefix}${path}`, node.at('path')) })
  }

  #networkFiles(unit: Part): Value[] {
    const name = unit.text('name') ?? ''
    if (!NETWORK_FILE.test(name)) {
      this.#add('error', `'${name}' must end in .network, .netdev or .link`, unit.at('name'))
      return []
    }
    if (this.#isTooLong(unit, 'name')) return []
    const path = `${NETWORK_FOLDER}/${name}`
    const contents = unit.text('contents')
    const parts = contents === undefined ? [] : [written(path, contents, unit.origin)]
    const dropIns = unit
      .maps('dropins')
      .map(one => written(`${path}.d/${one.text('name') ?? ''}`, one.text('contents') ?? '', one.origin))
    return [...parts, ...dropIns]
  }

  #systemd(systemd: Part): Value {
    const units = systemd.each('units', unit => {
      const value = withoutKeys(unit.whole, ['enable'])
      // `enable: false` left a unit as it was, where `enabled: false` disables it.
      const enables = unit.flag('enable') === true && unit.flag('enabled') === undefined
      return enables ? withKeys(value, { enabled: unit.find('enable') }) : value
    })
    return mapAt({ units: this.#joined(units, 'name') }, systemd.origin)
  }

  /** Merges entries of the same name. Version 2 applied them in order, so the later one wins. */
  #joined(list: Value | undefined, key: 'name' | 'path'): Value | undefined {
    if (list?.kind !== 'list') return list
    const items: Value[] = []
    const places = new Map<string, number>()
    const counts = new Map<number, number>()
    for (const item of list.items) {
      const name = new Part(item).text(key)
      const place = name === undefined ? undefined : places.get(name)
      if (name !== undefined) places.set(name, place ?? items.length)
      if (place === undefined) {
        items.push(item)
        continue
      }
      const count = (counts.get(place) ?? 1) + 1
      counts.set(place, count)
      if (count === JOINED_MAX + 1)
        this.#add('error', `${shown(name!)} is defined more than ${JOINED_MAX} times`, new Part(item).at(key))
      if (count > JOINED_MAX) continue
      items[place] = mergeValues(items[place]!, item)
      this.#add(
        'warning',
        `${shown(name!)} is defined more than once: the entries are merged`,
        new Part(item).at(key),
      )
    }
    return { ...list, items }
  }

  #passwd(passwd: Part): Value {
    const users = passwd.each('users', user => {
      const value = withoutKeys(user.whole, ['create'])
      const create = user.map('create').whole
      if (value.kind !== 'map' || create.kind !== 'map') return value
      // Keys beside `create` override those inside it.
      const own = Object.fromEntries(value.entries.map(entry => [entry.key, entry.value]))
      return withKeys({ ...create, origin: value.origin }, own)
    })
    const groups = this.#joined(passwd.find('groups'), 'name')
    return mapAt({ users: this.#joined(users, 'name'), groups }, passwd.origin)
  }

  /** Reports a text above the limit. */
  #isTooLong(holder: Part, key: string): boolean {
    const isTooLong = (holder.text(key) ?? '').length > NAME_LENGTH_MAX
    if (isTooLong) this.#add('error', `${key} is longer than ${NAME_LENGTH_MAX} characters`, holder.at(key))
    return isTooLong
  }

  #add(severity: Severity, message: string, origin: Origin): void {
    this.findings.push({ severity, message, ...origin })
  }
}

/** A file that is written whole. */
function written(path: string, contents: string, origin: Origin): Value {
  return mapAt(
    {
      path: textAt(path, origin),
      overwrite: flagAt(true, origin),
      contents: resourceAt(Buffer.from(contents, 'utf8'), origin),
    },
    origin,
  )
}
