import type { Source } from '../project.ts'
import { type Datum, keyOf, type Volume } from '../revision.ts'
import { type Draft, keepAllAtHome } from './draft.ts'
import { type Field, type Keys, own, skip } from './field.ts'
import { DOCKER_NAME } from './networks.ts'
import { cleanPath, holdsState, homePathOf, isDockerSocket, isMachinePath, isWithin } from './paths.ts'
import { claimTarget, dataChoices, send, shownPath } from './sent.ts'
import { sourceAt } from './source.ts'
import { isAppPath } from './system.ts'

/** The content of these volumes is not on the machine's disk. */
const NO_DATA_TYPES = /^(nfs4?|cifs|smb3|tmpfs)$/
/** A file of the machine cannot be looked at from here, so its name decides which mount point it gets. */
const MACHINE_FILE =
  /\.(?!d$)\w+$|^\/etc\/(localtime|timezone|machine-id|hostname|hosts|passwd|group)$|^\/dev\/null$/
/** People mount these on purpose; other paths of the machine may have been meant as the client's. */
const USUAL_MACHINE_PATH = /^\/($|(proc|sys|dev|run|var|lib|boot)(\/|$)|etc\/(localtime|timezone)$)/

const MOUNT_TYPES: Keys<Draft> = { bind: readBind, volume: readVolume, tmpfs: readTmpfsMount }

/** `readVolumes` reads the key `volumes` (docs/apps-compose.md, "Mounts"). */
export function readVolumes(field: Field, draft: Draft): void {
  for (const mount of field.list()) {
    mount.allow('type', 'source', 'target', 'read_only', 'consistency', 'bind', 'volume', 'tmpfs', 'image')
    const read = own(MOUNT_TYPES, mount.get('type').text())
    if (read === undefined) mount.get('type').refuse('it can only be bind, volume or tmpfs')
    else read(mount, draft)
  }
}

/** `readTmpfs` reads the key `tmpfs`. */
export function readTmpfs(field: Field, draft: Draft): void {
  const mounts = field.texts().map(text => {
    const [path = '', ...options] = text.split(':')
    return [claimTarget(field, draft, path, 'tmpfs'), options.join(':')]
  })
  draft.host.Tmpfs = Object.fromEntries(mounts)
}

/** `addImageVolumes` gives a name to each `VOLUME` of the image that Docker would recreate for each container. */
export function addImageVolumes(draft: Draft, paths: readonly string[]): void {
  const field = draft.field.get('image')
  for (const path of paths.map(each => cleanPath(`/${each}`) ?? '/').sort())
    if (!draft.targets.has(path)) mountVolume(field, draft, anonymousVolume(field, draft, path), path, {})
}

/** A relative path in the container starts at its root, as in Compose. */
function targetOf(mount: Field): string {
  return `/${mount.get('target').text()}`
}

function readOnly(mount: Field): { ReadOnly?: true } {
  return mount.get('read_only').flag() ? { ReadOnly: true } : {}
}

function readTmpfsMount(mount: Field, draft: Draft): void {
  const options = mount.get('tmpfs').allow('size', 'mode')
  draft.mounts.push({
    Type: 'tmpfs',
    Target: claimTarget(mount, draft, targetOf(mount), 'tmpfs'),
    ...readOnly(mount),
    TmpfsOptions: { SizeBytes: options.get('size').integer(0), Mode: options.get('mode').mode() },
  })
}

function readVolume(mount: Field, draft: Draft): void {
  const key = mount.get('source').text()
  const target = cleanPath(targetOf(mount)) ?? '/'
  const definition = draft.context.top.volumes.get(key)
  if (key !== '' && definition === undefined)
    mount.refuse(`${key} is not defined`, 'Define it under volumes:')
  const volume = definition ? namedVolume(definition, key, draft) : anonymousVolume(mount, draft, target)
  const given = mount.get('volume').allow('nocopy', 'subpath')
  const options = {
    ...(given.get('nocopy').flag() && { NoCopy: true }),
    ...(!given.get('subpath').isEmpty && { Subpath: given.get('subpath').text() }),
  }
  const rest = { ...readOnly(mount), ...(Object.keys(options).length > 0 && { VolumeOptions: options }) }
  mountVolume(mount, draft, volume, target, rest)
}

type VolumeDatum = Extract<Datum, { kind: 'volume' }>

function namedVolume(definition: Field, key: string, { context }: Draft): VolumeDatum {
  const name = definition.get('name').text() || `${context.app}_${key}`
  const volume: VolumeDatum = { kind: 'volume', name, isExternal: definition.get('external').flag() }
  const keys: Keys<Volume> = {
    name: skip,
    external: skip,
    labels: () => context.report.noteFor(definition.place, 'labels are ignored: only containers get them'),
    driver: field => {
      if (field.text() !== 'local')
        field.refuse(
          'the machines have only the driver local',
          'Use a local volume, or driver_opts with type: nfs',
        )
    },
    driver_opts: field => {
      volume.options = Object.fromEntries(field.pairs())
      if (/(^|,)r?bind(,|$)/.test(volume.options.o ?? ''))
        context.report.note(
          `volume ${name} is the folder ${volume.options.device}, which must exist on the machine`,
        )
    },
  }
  definition.read(keys, volume)
  if (!DOCKER_NAME.test(name)) definition.refuse('its name is invalid', 'Use letters, digits and _.-')
  return volume
}

function anonymousVolume(field: Field, draft: Draft, target: string): VolumeDatum {
  const { app, report, data } = draft.context
  const path = target.slice(1).replace(/[^\w./-]/g, character => `.${character.charCodeAt(0).toString(16)}`)
  const name = `${app}_${draft.name}_${path.replaceAll('/', '-')}`
  const volume = { kind: 'volume', name, isExternal: false } as const
  if (!DOCKER_NAME.test(name) || data.has(keyOf(volume)))
    field.refuse(`the volume on ${target} cannot be called ${name}`, 'Mount a named volume there')
  report.note(
    `${draft.name} keeps ${target} in the volume ${name}; name that path under tmpfs: if it need not last`,
  )
  return volume
}

function mountVolume(field: Field, draft: Draft, volume: VolumeDatum, target: string, rest: object): void {
  const { name, options } = volume
  draft.mounts.push({
    Type: 'volume',
    Source: name,
    Target: claimTarget(field, draft, target, name),
    ...rest,
  })
  const isData = !NO_DATA_TYPES.test(options?.type ?? '')
  if (isData) addDatum(draft, volume)
  if (!isData || draft.isGlobal) draft.volumes.set(name, { name, ...(options && { options }) })
}

function addDatum(draft: Draft, datum: Datum): void {
  if (draft.isGlobal) draft.localData.add(keyOf(datum))
  else {
    draft.data.add(keyOf(datum))
    draft.context.data.set(keyOf(datum), datum)
  }
}

function readBind(mount: Field, draft: Draft): void {
  const { context } = draft
  const { project, running, emptyData = [] } = context.input
  // The machines have no SELinux, and a missing source is decided below.
  mount.get('bind').allow('propagation', 'selinux', 'create_host_path')
  const path = cleanPath(mount.get('source').text())
  if (path === undefined) {
    mount.refuse(`${mount.get('source').text()} is not an absolute path`, 'Correct it')
    return
  }
  if (isMachinePath(path, project.folder)) {
    bindMachinePath(mount, draft, path)
    return
  }

  const source = sourceAt(project, path)
  const shown = shownPath(context, path)
  const target = cleanPath(targetOf(mount)) ?? '/'
  const home = homePathOf(path, context.app, project.folder)
  const past = pastOf(draft, path, home, target)
  if (past !== 'data' && !source.isEmpty) {
    send(mount, draft, target, path, source)
    if (!mount.get('read_only').flag()) noteReadOnly(draft, shown, source)
    return
  }
  if (past === 'sent')
    mount.refuse(
      `${shown} is missing or empty, and the running revision has files there`,
      `Bring them back, or make it data by --data ${shown}`,
    )
  // A path that stays itself may exist on the home, which checks that.
  if (past === 'new' && source.kind === 'missing' && home !== path) {
    context.missing?.push({ field: mount, shown, home })
    if (MACHINE_FILE.test(path) && !mount.get('read_only').flag())
      context.report.note(
        `${shown} is missing, and becomes an empty folder. If it is a file, create it first`,
      )
  }
  const isFile = (running?.data.find(datum => keyOf(datum) === home) ?? source).kind === 'file'
  if (!isFile && source.kind === 'file')
    mount.refuse(
      `${shown} is a file here, and a folder of data on the home`,
      `Add --send ${shown} to mount your file read-only, or give it another name`,
    )
  context.bound?.push(path)
  if (draft.isGlobal && (isFile || !(source.isEmpty || emptyData.includes(path))))
    mount.refuse(
      `${shown} cannot be data of a global service, which starts with empty folders`,
      'Use a named volume',
    )
  addDatum(draft, {
    kind: isFile ? 'file' : 'folder',
    path: home,
    source: path,
    ...(source.ownership && { ownership: source.ownership }),
  })
  bind(mount, draft, home, isFile, draft.isGlobal)
}

/** `pastOf` says what the command line, or else an earlier deploy, has made of a source. */
function pastOf(draft: Draft, path: string, home: string, target: string): 'data' | 'sent' | 'new' {
  const {
    running,
    dataPaths,
    choices,
    dataKeys = [],
    send: toSend = [],
    emptyData = [],
  } = draft.context.input
  if (emptyData.includes(path) || choices.data.some(each => isWithin(path, each))) return 'data'
  if (toSend.includes(path)) return 'new'
  // The path on the home also finds data that was deployed from another copy of the project.
  const used = running?.data.map(keyOf) ?? []
  if (used.includes(home)) return 'data'
  const wasSent = running?.services.some(({ name, files }) =>
    files.some(
      file => file.source === path || (name === draft.name && file.target === target && file.source !== ''),
    ),
  )
  if (wasSent) return 'sent'
  const wasData =
    [...used, ...dataKeys].some(key => isWithin(home, key)) || dataPaths.some(each => isWithin(path, each))
  return wasData ? 'data' : 'new'
}

/** A folder gets a line of its own, because it may be a database that a local run on the client has left. */
function noteReadOnly({ name, context: { report } }: Draft, shown: string, { kind }: Source): void {
  if (kind === 'folder')
    report.note(
      `${name} cannot write to ${shown}, which is sent read-only. If it is data, ${dataChoices(shown)}`,
    )
  else
    report.noteFor(
      shown,
      'sent files are mounted read-only; --data PATH makes them data, which can be written',
    )
}

function bindMachinePath(mount: Field, draft: Draft, path: string): void {
  if (isDockerSocket(path) && !draft.isGlobal)
    keepAllAtHome(
      draft,
      "has Docker's socket, which shows one machine, and so not all containers of other apps",
    )
  const isWritable = !mount.get('read_only').flag()
  const isState = holdsState(path) && !draft.isGlobal
  if (isState) draft.context.systemPaths?.push({ service: draft.name, path, isWritable })
  const isSpread = !isWritable && draft.context.input.spread?.get(draft.name)?.includes(path) === true
  if (isAppPath(path) && !draft.isGlobal && !isSpread) {
    // It may be a file. Only a missing one is made, and that becomes a folder, as under Compose.
    addDatum(draft, { kind: 'folder', path, source: path })
    mount.report.noteFor(
      path,
      "paths that the system lacks are data on the app's home: nothing is sent there, and they are backed up and moved",
    )
  } else if (isState && isWritable)
    mount.report.note(
      `${draft.name} lives at the app's home, because it can write to that machine's ${path}. The path is not sent, and not exported: use a volume to have it exported, or add :ro`,
    )
  else if (!USUAL_MACHINE_PATH.test(path))
    mount.report.noteFor(path, "paths of the system are the machine's own, and are not sent")
  // Data stays in `Binds` too, since another request would restart services that run. Each start checks that it exists.
  bind(mount, draft, path, MACHINE_FILE.test(path), true)
}

/** Docker makes a missing source of `Binds`, and not of `Mounts`. Data must never be made in that way. */
function bind(mount: Field, draft: Draft, source: string, isFile: boolean, mayBeMade: boolean): void {
  const target = claimTarget(mount, draft, targetOf(mount), source, isFile)
  const propagation = mount.get('bind').get('propagation').text()
  if (!/^(r?(private|shared|slave))?$/.test(propagation))
    mount.get('bind').get('propagation').refuse('it is unknown', 'Correct it')
  if (mayBeMade && !`${source}${target}`.includes(':')) {
    const options = [mount.get('read_only').flag() ? 'ro' : 'rw', propagation].filter(option => option !== '')
    draft.binds.push(`${source}:${target}:${options.join(',')}`)
  } else {
    const options = propagation !== '' && { BindOptions: { Propagation: propagation } }
    draft.mounts.push({ Type: 'bind', Source: source, Target: target, ...readOnly(mount), ...options })
  }
}
