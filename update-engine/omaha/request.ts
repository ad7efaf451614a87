import { ARCHITECTURES, ARCHS, type Arch, DEFAULT_ARCH } from '#lib/architecture.ts'
import { UserError } from '#lib/errors.ts'
import { type OmahaEvent, plainCode } from './events.ts'
import { escapeXml, openTag, readXml, type XmlElement } from './xml.ts'

export { FLATCAR_APP, ORLOP_APP } from './apps.ts'

export const REQUEST_BYTES_MAX = 64 * 1024
/** Real machines send one application in a request. */
const APPS_MAX = 16
const EVENTS_MAX = 32
/** The longest text that a machine may report about itself; more is cut off. */
const TEXT_MAX = 512

/** A machine's request, with its update checks and events. */
export interface OmahaRequest {
  /** The program that asks, and its version. */
  client: string
  /** The request was triggered by a user rather than a timer. */
  isOnDemand: boolean
  apps: AppRequest[]
}

/** The request for one application. Its strings come from the machine unchecked, so display them with care. */
export interface AppRequest {
  appId: string
  version: string
  /** The machine's group. */
  track: string
  board: string
  machineId: string
  bootId: string
  alias: string
  oem: string
  oemVersion: string
  /** The first version on this disk. */
  alephVersion: string
  hasPing: boolean
  check: Check | undefined
  events: OmahaEvent[]
}

export interface Check {
  /** The machine takes only versions with this prefix. */
  targetVersionPrefix?: string
  /** Our addition: this version is installed, and waits for the restart. */
  waiting?: string
  /** Our addition: versions that were left by hand on this machine, the latest first. */
  left?: string[]
}

/** The protocol's name of an architecture. */
export function boardOf(arch: Arch): string {
  return `${arch}-usr`
}

/** The architecture of a board. A machine that names none, or an unknown one, has the default. */
export function archOfBoard(board: string): Arch {
  return ARCHS.find(arch => boardOf(arch) === board) ?? DEFAULT_ARCH
}

/** Reads a request. Unknown attributes and elements are ignored. @throws UserError */
export function decodeRequest(bytes: Uint8Array): OmahaRequest {
  const what = 'the request'
  const root = readXml(bytes, REQUEST_BYTES_MAX, what)
  if (root.name !== 'request') throw new UserError(`${what} begins with <${root.name}>, not with <request>`)
  const protocol = root.attributes.get('protocol')
  if (protocol !== '3.0') throw new UserError(`${what} has protocol '${textOf(root, 'protocol')}', not 3.0`)
  const apps = root.children.filter(({ name }) => name === 'app')
  if (apps.length === 0 || apps.length > APPS_MAX)
    throw new UserError(`${what} has ${apps.length} <app> elements; it must have 1 to ${APPS_MAX}`)
  return {
    client: textOf(root, 'version'),
    isOnDemand: root.attributes.get('installsource') === 'ondemandupdate',
    apps: apps.map(readApp),
  }
}

function readApp(app: XmlElement): AppRequest {
  const check = app.children.find(({ name }) => name === 'updatecheck')
  const events = app.children.filter(({ name }) => name === 'event')
  if (events.length > EVENTS_MAX)
    throw new UserError(`the request has ${events.length} <event> elements; the limit is ${EVENTS_MAX}`)
  return {
    appId: textOf(app, 'appid'),
    version: textOf(app, 'version'),
    track: textOf(app, 'track'),
    board: textOf(app, 'board'),
    machineId: withoutBraces(textOf(app, 'machineid')),
    bootId: withoutBraces(textOf(app, 'bootid')),
    alias: textOf(app, 'machinealias'),
    oem: textOf(app, 'oem'),
    oemVersion: textOf(app, 'oemversion'),
    alephVersion: textOf(app, 'alephversion'),
    hasPing: app.children.some(({ name }) => name === 'ping'),
    check: check === undefined ? undefined : readCheck(check),
    events: events.map(readEvent),
  }
}

function readCheck(check: XmlElement): Check {
  const prefix = textOf(check, 'targetversionprefix')
  const [waiting, left] = [textOf(check, 'waiting'), textOf(check, 'left')]
  return {
    ...(prefix === '' ? {} : { targetVersionPrefix: prefix }),
    ...(waiting === '' ? {} : { waiting }),
    ...(left === '' ? {} : { left: left.split(' ') }),
  }
}

function readEvent(event: XmlElement): OmahaEvent {
  const [previousVersion, reason] = [textOf(event, 'previousversion'), textOf(event, 'reason')]
  const nextVersion = textOf(event, 'nextversion')
  const code = event.attributes.get('errorcode')
  return {
    type: numberOf(event, 'eventtype'),
    result: numberOf(event, 'eventresult'),
    ...(code === undefined ? {} : { errorCode: plainCode(numberOf(event, 'errorcode')) }),
    ...(previousVersion === '' ? {} : { previousVersion }),
    ...(nextVersion === '' ? {} : { nextVersion }),
    ...(reason === '' ? {} : { reason }),
    ...(event.attributes.get('cancelled') === 'true' ? { isCancelled: true } : {}),
  }
}

function textOf({ attributes }: XmlElement, name: string): string {
  const text = attributes.get(name) ?? ''
  return text.length <= TEXT_MAX ? text : text.slice(0, TEXT_MAX).toWellFormed()
}

function withoutBraces(id: string): string {
  return id.startsWith('{') && id.endsWith('}') ? id.slice(1, -1) : id
}

function numberOf(element: XmlElement, name: string): number {
  const text = element.attributes.get(name) ?? ''
  if (!/^-?\d{1,10}$/.test(text))
    throw new UserError(
      `the request has an invalid ${name} '${textOf(element, name)}' in <${element.name}>; expected a number`,
    )
  return Number(text)
}

/** Writes a request, as the original's machines do. */
export function encodeRequest({ client, isOnDemand, apps }: OmahaRequest): string {
  const source = isOnDemand ? 'ondemandupdate' : 'scheduler'
  const root = {
    protocol: '3.0',
    version: client,
    updaterversion: client,
    installsource: source,
    ismachine: '1',
  }
  const { machine, node } = ARCHITECTURES[archOfBoard(apps[0]?.board ?? '')]
  const platform = `${apps[0]?.version ?? ''}_${machine}`
  return [
    '<?xml version="1.0" encoding="UTF-8"?>',
    `${openTag('request', root)}>`,
    ` <os platform="Orlop" version="Chateau" sp="${escapeXml(platform)}" arch="${node}"/>`,
    ...apps.map(writeApp),
    '</request>\n',
  ].join('\n')
}

function writeApp(app: AppRequest): string {
  const tag = openTag('app', {
    appid: app.appId,
    version: app.version,
    track: app.track,
    board: app.board,
    machineid: app.machineId,
    bootid: `{${app.bootId}}`,
    machinealias: app.alias || undefined,
    oem: app.oem,
    oemversion: app.oemVersion,
    alephversion: app.alephVersion,
    lang: 'en-US',
    delta_okay: 'false',
  })
  const children = app.events.map(writeEvent)
  if (app.check !== undefined) children.unshift(writeCheck(app.check))
  if (app.hasPing) children.unshift('<ping active="1"/>')
  return ` ${tag}>${children.join('')}</app>`
}

function writeCheck({ targetVersionPrefix, waiting, left = [] }: Check): string {
  const attributes = { targetversionprefix: targetVersionPrefix, waiting, left: left.join(' ') || undefined }
  return `${openTag('updatecheck', attributes)}/>`
}

function writeEvent(event: OmahaEvent): string {
  const tag = openTag('event', {
    eventtype: String(event.type),
    eventresult: String(event.result),
    errorcode: event.errorCode === undefined ? undefined : String(event.errorCode),
    previousversion: event.previousVersion,
    nextversion: event.nextVersion,
    reason: event.reason,
    cancelled: event.isCancelled ? 'true' : undefined,
  })
  return `${tag}/>`
}
