import { keyLine } from '../cloudconfig/sshkey.ts'
import { checkUnitFile } from '../cloudconfig/unitfile.ts'
import { Unpacker } from '../cloudconfig/unpack.ts'
import type { View } from '../cloudconfig/view.ts'
import { escapePath, plainPath, whyImage, withoutLinks } from '../plan/places.ts'
import type { Content, FilesystemStep, Origin, Ownership, Step } from '../plan/plan.ts'
import { type Finding, findingOf } from '../plan/report.ts'
import { shown } from '../source/shown.ts'
import { bootSteps, withoutSystemVolumes } from './boot-disk.ts'
import { type Language, modeOf } from './check.ts'
import { ResourceError, readResource } from './resource.ts'
import { volumeSteps } from './volumes.ts'

export { escapePath }

const FORMATS = ['ext4', 'xfs', 'btrfs', 'vfat', 'swap', 'none'] as const
const KEY_SET = 'ignition'

/** `compileSteps` compiles a merged, type-checked configuration. It reports and skips impossible entries. */
export function compileSteps(
  config: View,
  language: Language,
  findings: Finding[],
  unpacker: Unpacker = new Unpacker(),
): Step[] {
  return withoutSystemVolumes(new Compiler(language, findings, unpacker).compile(config), findings)
}

class Compiler {
  readonly #language: Language
  readonly #findings: Finding[]
  readonly #unpacker: Unpacker
  readonly #paths = new Map<string, Origin>()

  constructor(language: Language, findings: Finding[], unpacker: Unpacker) {
    this.#unpacker = unpacker
    this.#language = language
    this.#findings = findings
  }

  compile(config: View): Step[] {
    const [passwd, storage, systemd] = [config.map('passwd'), config.map('storage'), config.map('systemd')]
    return [
      ...passwd.maps('groups').flatMap(group => this.#group(group)),
      ...passwd.maps('users').flatMap(user => this.#user(user)),
      ...bootSteps(config, this.#findings),
      ...volumeSteps(storage, this.#findings, resource => this.#content(resource)),
      ...storage.maps('filesystems').flatMap(filesystem => this.#filesystem(filesystem)),
      ...storage.maps('directories').flatMap(directory => this.#directory(directory)),
      ...storage.maps('files').flatMap(file => this.#file(file)),
      ...storage.maps('links').flatMap(link => this.#link(link)),
      ...systemd.maps('units').flatMap(unit => this.#unit(unit)),
    ]
  }

  #group(group: View): Step[] {
    const name = this.#need(group, 'name')
    if (name === undefined) return []
    const gid = group.integer('gid')
    const passwordHash = group.text('password_hash')
    return [
      {
        kind: 'group',
        name,
        gid,
        passwordHash,
        system: group.flag('system') === true,
        present: group.flag('should_exist') !== false,
        origin: group.origin,
      },
    ]
  }

  #user(user: View): Step[] {
    const name = this.#need(user, 'name')
    if (name === undefined) return []
    const { origin } = user
    const uid = user.integer('uid')
    const texts = [
      ['passwordHash', user.text('password_hash')],
      ['gecos', user.text('gecos')],
      ['home', user.text('home_dir')],
      ['primaryGroup', user.text('primary_group')],
      ['shell', user.text('shell')],
    ].filter(([, text]) => text !== undefined)
    const steps: Step[] = [
      {
        kind: 'user',
        name,
        ...Object.fromEntries(texts),
        uid,
        createHome: user.flag('no_create_home') !== true,
        ownGroup: user.flag('no_user_group') !== true,
        groups: user.texts('groups').map(({ text }) => text),
        system: user.flag('system') === true,
        present: user.flag('should_exist') !== false,
        existing: 'all',
        origin,
      },
    ]
    const keys = user.texts('ssh_authorized_keys').map(({ text }) => keyLine(text))
    if (keys.length > 0) steps.push({ kind: 'keys', user: name, set: KEY_SET, keys, origin })
    return steps
  }

  #filesystem(filesystem: View): Step[] {
    const device = this.#need(filesystem, 'device')
    const wanted = filesystem.text('format')
    const format = FORMATS.find(one => one === wanted)
    if (device === undefined) return []
    if (format === undefined) {
      this.#error(
        `not supported: format '${wanted ?? ''}'; use one of ${FORMATS.join(', ')}`,
        filesystem.at('format'),
      )
      return []
    }
    const [label, uuid] = [filesystem.text('label'), filesystem.text('uuid')]
    const path = this.#mountPoint(filesystem)
    const mountOptions = filesystem.texts('mount_options').map(({ text }) => text)
    const step: FilesystemStep = {
      kind: 'filesystem',
      device,
      format,
      label,
      uuid,
      wipe: filesystem.flag('wipe_filesystem') === true,
      options: filesystem.texts('options').map(({ text }) => text),
      ...(path === undefined || format === 'swap' ? {} : { path, mountOptions }),
      origin: filesystem.origin,
    }
    return [step, ...this.#mount(filesystem, step)]
  }

  /** Reads the `path` of a file system as systemd wants it: simplified, and without the image's links. */
  #mountPoint(filesystem: View): string | undefined {
    const path = filesystem.text('path')
    if (path === undefined || path === '') return undefined
    if (!path.startsWith('/')) this.#error(`'${shown(path)}' must begin with /`, filesystem.at('path'))
    return withoutLinks(plainPath(path))
  }

  /** Butane's with_mount_unit. */
  #mount(filesystem: View, { device, format, path, origin }: FilesystemStep): Step[] {
    if (filesystem.flag('with_mount_unit') !== true || format === 'none') return []
    const isSwap = format === 'swap'
    if (path === undefined && !isSwap) {
      this.#error('with_mount_unit needs a path', filesystem.at('with_mount_unit'))
      return []
    }
    const options = filesystem.texts('mount_options').map(({ text }) => text)
    const name = `${escapePath(isSwap ? device : path!)}.${isSwap ? 'swap' : 'mount'}`
    const lines = isSwap
      ? ['[Swap]', `What=${device}`]
      : ['[Mount]', `What=${device}`, `Where=${path}`, `Type=${format}`]
    if (options.length > 0) lines.push(`Options=${options.join(',')}`)
    if (lines.some(line => /[\0-\x1f]|\\$/.test(line)))
      this.#error('device, path and mount options must each be one line', filesystem.origin)
    const content = [
      ...lines.map(line => line.replaceAll('%', '%%')),
      '',
      '[Install]',
      `WantedBy=${isSwap ? 'swap.target' : 'local-fs.target'}`,
      '',
    ].join('\n')
    return [{ kind: 'unit', name, runtime: false, content, dropIns: [], enable: true, origin }]
  }

  #directory(directory: View): Step[] {
    const path = this.#path(directory)
    if (path === undefined) return []
    const overwrite = directory.flag('overwrite') === true
    return [
      {
        kind: 'directory',
        path,
        ...this.#mode(directory),
        ...ownerOf(directory),
        overwrite,
        origin: directory.origin,
      },
    ]
  }

  #file(file: View): Step[] {
    const path = this.#path(file)
    if (path === undefined) return []
    const content = this.#content(file.map('contents'))
    const append = file.maps('append').map(one => this.#content(one))
    return [
      {
        kind: 'file',
        path,
        content,
        append: append.filter(one => one !== undefined),
        ...this.#mode(file),
        ...ownerOf(file),
        overwrite: file.flag('overwrite') === true,
        origin: file.origin,
      },
    ]
  }

  #link(link: View): Step[] {
    const path = this.#path(link)
    const target = this.#need(link, 'target')
    if (path === undefined || target === undefined) return []
    const [hard, overwrite] = [link.flag('hard') === true, link.flag('overwrite') === true]
    return [{ kind: 'link', path, target, hard, ...ownerOf(link), overwrite, origin: link.origin }]
  }

  #unit(unit: View): Step[] {
    const name = this.#need(unit, 'name')
    if (name === undefined) return []
    const [content, mask, enable] = [unit.text('contents'), unit.flag('mask'), unit.flag('enabled')]
    const dropIns = unit
      .maps('dropins')
      .map(dropIn => ({ name: dropIn.text('name') ?? '', content: dropIn.text('contents') ?? '' }))
    for (const [text, at] of [
      [content ?? '', unit.at('contents')],
      ...unit.maps('dropins').map(one => [one.text('contents') ?? '', one.at('contents')] as const),
    ] as const)
      for (const { severity, message } of checkUnitFile(text))
        this.#findings.push(findingOf(severity, `${shown(name)}: ${message}`, at))
    return [
      {
        kind: 'unit',
        name,
        runtime: false,
        content,
        dropIns,
        mask,
        enable,
        origin: unit.origin,
      },
    ]
  }

  #content(resource: View): Content | undefined {
    try {
      return readResource(resource, this.#unpacker)
    } catch (error) {
      if (!(error instanceof ResourceError)) throw error
      this.#error(error.message, error.origin)
      return undefined
    }
  }

  #mode(holder: View): { mode?: number } {
    const text = holder.text('mode')
    const mode = text === undefined ? undefined : modeOf(text, this.#language)
    return mode === undefined ? {} : { mode }
  }

  /** Reads and checks a path, which only one entry may use. */
  #path(holder: View): string | undefined {
    const path = this.#need(holder, 'path')
    if (path === undefined) return undefined
    const at = holder.at('path')
    if (!path.startsWith('/')) this.#error(`'${path}' must begin with /`, at)
    const image = whyImage(path)
    if (image !== undefined) this.#error(image, at)
    const before = this.#paths.get(path)
    if (before !== undefined)
      this.#error(`${path} is already defined${before.line > 0 ? ` in line ${before.line}` : ''}`, at)
    this.#paths.set(path, at)
    return path
  }

  #need(holder: View, key: string): string | undefined {
    const text = holder.text(key)
    if (text === undefined) this.#error(`${holder.origin.path} needs a ${key}`, holder.origin)
    return text
  }

  #error(message: string, origin: Origin): void {
    this.#findings.push({ severity: 'error', message, ...origin })
  }
}

function ownerOf(holder: View): Ownership {
  const [user, group] = ['user', 'group'].map(
    key => holder.map(key).text('name') ?? holder.map(key).integer('id')?.toString(),
  )
  return { user, group }
}
