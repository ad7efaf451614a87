import { UserError } from '#lib/errors.ts'
import { openTag, readXml, type XmlElement } from './xml.ts'

/** The size limit of a response. The original clients have the same limit. */
export const ANSWER_BYTES_MAX = 1024 * 1024

/** A file of an update. Its hashes detect accidental damage; signatures decide what is installed. */
export interface OmahaPackage {
  name: string
  size: number
  /** SHA-1 in base64, as the protocol has it. */
  hash: string
  /** In base64. */
  sha256?: string
}

/** The response to an update check: a version and its location, or the reason why there is none. */
export type CheckAnswer =
  /** `isBack` is our addition: the group is rolled back, so the version is lower than the running one. */
  | { status: 'ok'; version: string; codebases: string[]; packages: OmahaPackage[]; isBack?: boolean }
  | { status: 'noupdate'; reason?: string }
  /** `error-internal` and others of the protocol. */
  | { status: `error-${string}` }

export interface AppAnswer {
  appId: string
  /** `ok`, or an error of the protocol. */
  status: string
  /** The number of events that were accepted. */
  events: number
  hasPing: boolean
  check?: CheckAnswer
  /** Our addition: the machine's turn in a roll-out is still to come, so it should ask often while it may restart. */
  isSoon?: boolean
}

const FRAME = '<?xml version="1.0" encoding="UTF-8"?>\n<response protocol="3.0" server="orlop">'

/** Writes an answer. */
export function encodeAnswer(apps: readonly AppAnswer[]): string {
  let text = `${FRAME}<daystart elapsed_seconds="0"/>`
  for (const { appId, status, events, hasPing, check, isSoon } of apps) {
    text += `${openTag('app', { appid: appId, status, soon: isSoon ? 'true' : undefined })}>`
    text += '<event status="ok"/>'.repeat(events)
    if (hasPing) text += '<ping status="ok"/>'
    if (check !== undefined) text += writeCheck(check)
    text += '</app>'
  }
  return `${text}</response>\n`
}

function writeCheck(check: CheckAnswer): string {
  if (check.status === 'noupdate')
    return `${openTag('updatecheck', { status: 'noupdate', reason: 'reason' in check ? check.reason : undefined })}/>`
  if (!('version' in check)) return `${openTag('updatecheck', { status: check.status })}/>`
  const urls = check.codebases.map(codebase => `${openTag('url', { codebase })}/>`).join('')
  const packages = check.packages.map(({ name, size, hash, sha256 }) => {
    return `${openTag('package', { name, hash, size: String(size), required: 'true', hash_sha256: sha256 })}/>`
  })
  const sha256 = check.packages[0]?.sha256
  const action = openTag('action', { event: 'postinstall', sha256, DisablePayloadBackoff: 'true' })
  return [
    `<updatecheck status="ok"${check.isBack ? ' back="true"' : ''}><urls>${urls}</urls>`,
    `${openTag('manifest', { version: check.version })}><packages>${packages.join('')}</packages>`,
    `<actions>${action}/></actions></manifest></updatecheck>`,
  ].join('')
}

/** Reads an answer. Unknown elements and attributes are ignored. @throws UserError */
export function decodeAnswer(bytes: Uint8Array): AppAnswer[] {
  const what = "the update server's answer"
  const root = readXml(bytes, ANSWER_BYTES_MAX, what)
  if (root.name !== 'response') throw new UserError(`${what} begins with <${root.name}>, not with <response>`)
  return all(root, 'app').map(app => {
    const check = all(app, 'updatecheck')[0]
    return {
      appId: get(app, 'appid'),
      status: get(app, 'status'),
      events: all(app, 'event').length,
      hasPing: all(app, 'ping').length > 0,
      ...(check === undefined ? {} : { check: readCheck(check, what) }),
      ...(get(app, 'soon') === 'true' && { isSoon: true }),
    }
  })
}

function readCheck(check: XmlElement, what: string): CheckAnswer {
  const status = get(check, 'status')
  if (status === 'noupdate') {
    const reason = check.attributes.get('reason')
    return { status, ...(reason === undefined ? {} : { reason }) }
  }
  if (status.startsWith('error-')) return { status: status as `error-${string}` }
  if (status !== 'ok') throw new UserError(`${what} has <updatecheck> with the unknown status '${status}'`)
  const manifest = all(check, 'manifest')[0]
  const version = manifest?.attributes.get('version') ?? ''
  const codebases = inside(check, 'urls', 'url').map(url => get(url, 'codebase'))
  if (version === '' || codebases.length === 0)
    throw new UserError(`${what} offers an update without ${version === '' ? 'a version' : 'a URL'}`)
  const packages = inside(manifest!, 'packages', 'package').map(readPackage)
  return { status, version, codebases, packages, ...(get(check, 'back') === 'true' ? { isBack: true } : {}) }
}

function readPackage(element: XmlElement): OmahaPackage {
  const sha256 = element.attributes.get('hash_sha256')
  const size = get(element, 'size')
  return {
    name: get(element, 'name'),
    size: /^\d{1,15}$/.test(size) ? Number(size) : 0,
    hash: get(element, 'hash'),
    ...(sha256 === undefined ? {} : { sha256 }),
  }
}

function all({ children }: XmlElement, name: string): XmlElement[] {
  return children.filter(child => child.name === name)
}

function inside(element: XmlElement, list: string, name: string): XmlElement[] {
  return all(element, list).flatMap(found => all(found, name))
}

function get({ attributes }: XmlElement, name: string): string {
  return attributes.get(name) ?? ''
}
