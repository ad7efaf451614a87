import { withoutSecrets } from '#lib/http/download.ts'
import { decodeText } from '#lib/text/decode.ts'
import { SETTINGS_FILE } from '../../mesh/client.ts'
import { embedLocals, type Locals } from '../butane/local.ts'
import { readDocument, type Value } from '../cloudconfig/document.ts'
import { USER_DATA_BYTES_MAX } from '../cloudconfig/format.ts'
import { straySections } from '../cloudconfig/mesh.ts'
import { Notes } from '../cloudconfig/notes.ts'
import { Unpacker } from '../cloudconfig/unpack.ts'
import { View } from '../cloudconfig/view.ts'
import { CONTAINER_LINUX } from '../containerlinux/schema.ts'
import { serviceSteps } from '../containerlinux/services.ts'
import { translateContainerLinux } from '../containerlinux/translate.ts'
import type { Content, Origin, Plan, Remote, Step } from '../plan/plan.ts'
import { type Finding, hasErrors, type Severity, type Substitutes } from '../plan/report.ts'
import { checkConfig } from './check.ts'
import { readJson, VALUES_MAX } from './json.ts'
import { knownPart, type Language } from './keys.ts'
import { mergeValues } from './merge.ts'
import { noteEmpty, noteReplaced, noteUnmounted, noteUntranslated } from './notes.ts'
import { ResourceError, readResource } from './resource.ts'
import { checkRules } from './rules.ts'
import { BUTANE, IGNITION } from './schema.ts'
import { compileSteps } from './steps.ts'
import { translateVersion2 } from './v2.ts'
import { IGNITION_2 } from './v2-schema.ts'
import { isVersion1, OLD_MAJOR, whyNoVersion } from './version.ts'

const DEPTH_MAX = 8
/** The limit on configurations that are merged or replace another, at all depths together. */
const CHILDREN_MAX = 256
const URL_SHOWN_MAX = 100

/** Languages that become Ignition 3. */
export type Dialect = Language | 'container-linux'

export interface Reference extends Remote {
  origin: Origin
}

export interface CompiledIgnition {
  plan: Plan
  findings: Finding[]
  /** Values that are valid and have no effect. */
  notes?: Finding[]
  /** Configurations that have to be fetched before it is whole. */
  references: Reference[]
}

/**
 * Reads Ignition 3, Ignition 2 (JSON), Butane or a Container Linux Config (YAML).
 *
 * @param fetched configurations that it refers to, by their URL, as far as they are at hand
 * @param locals files beside a Butane configuration; without, it is an error to name any
 * @param substitutes for `{PRIVATE_IPV4}` and its like of a Container Linux Config
 */
export function compileIgnition(
  text: string,
  dialect: Dialect,
  fetched: ReadonlyMap<string, Uint8Array> = new Map(),
  locals?: Locals,
  substitutes: Substitutes = {},
): CompiledIgnition {
  const resolver = new Resolver(fetched, locals, substitutes)
  const value = resolver.read(text, dialect, 0)
  const { findings, references } = resolver
  const notes = resolver.notes.list
  const isWhole = value !== undefined && references.length === 0 && !hasErrors(findings)
  if (!isWhole) return { plan: { steps: [] }, findings, notes, references }
  const known = new Set(findings.map(({ message }) => message))
  const config = new View(value)
  const language = languageOf(dialect)
  const alone = resolver.stepsAlone
  const last = alone === undefined ? checkRules(config, language) : []
  const steps = alone ?? compileSteps(config, language, last)
  if (config.has('coreos')) steps.push(...serviceSteps(config.map('coreos'), last))
  // Problems of a single document have already been reported.
  for (const finding of last) if (!known.has(finding.message)) findings.push(finding)
  return { plan: { steps: hasErrors(findings) ? [] : steps }, findings, notes, references }
}

class Resolver {
  readonly findings: Finding[] = []
  readonly notes = new Notes()
  /** The configurations that must be fetched first. */
  readonly references: Reference[] = []
  /** The steps of a configuration that names no other, which need not be compiled again. */
  stepsAlone: Step[] | undefined
  readonly #fetched: ReadonlyMap<string, Uint8Array>
  readonly #locals: Locals | undefined
  readonly #substitutes: Substitutes
  readonly #budget = { values: VALUES_MAX, children: CHILDREN_MAX }
  readonly #contents = new Unpacker()
  readonly #children = new Unpacker(USER_DATA_BYTES_MAX)

  constructor(
    fetched: ReadonlyMap<string, Uint8Array>,
    locals: Locals | undefined,
    substitutes: Substitutes,
  ) {
    this.#fetched = fetched
    this.#locals = locals
    this.#substitutes = substitutes
  }

  /** A configuration with all that it consists of put together; undefined when it cannot be read. */
  read(text: string, dialect: Dialect, depth: number): Value | undefined {
    const language = languageOf(dialect)
    const { value: written, findings } =
      language === 'ignition' ? readJson(text, this.#budget) : readDocument(text)
    this.#addAll(findings)
    if (written === undefined) return undefined
    for (const origin of straySections(written))
      this.#add(
        'error',
        `the cluster would be open: only a cloud-config has this section; write ${SETTINGS_FILE}`,
        origin,
      )
    if (language === 'butane') noteEmpty(written, this.notes)
    const raw = language === 'butane' ? this.#embedded(written) : written
    const value =
      dialect === 'container-linux' ? this.#readContainerLinux(raw) : this.#readVersion(raw, language)
    if (value === undefined) return undefined
    const config = new View(value)
    this.#addAll(checkRules(config, language))
    // Each document has to be right by itself, before others are put into it.
    const steps = compileSteps(config, language, this.findings, this.#contents)
    const references = config.map('ignition').map('config')
    const replace = references.map('replace')
    if (depth === 0 && !isNamed(replace) && !references.maps('merge').some(isNamed)) this.stepsAlone = steps
    if (depth === 0) noteUnmounted(config, this.notes)
    if (depth === 0 && isNamed(replace)) noteReplaced(value, this.notes)
    if (isNamed(replace)) return this.#other(replace, depth)
    let whole: Value | undefined
    for (const reference of references.maps('merge')) {
      const child = isNamed(reference) ? this.#other(reference, depth) : undefined
      if (child !== undefined) whole = whole === undefined ? child : mergeValues(whole, child)
    }
    // The children are merged into their parent and override it.
    return whole === undefined ? value : mergeValues(value, whole)
  }

  /** Ignition 3 or Butane, or what becomes of Ignition 2; undefined when it has other types than it should. */
  #readVersion(raw: Value, language: Language): Value | undefined {
    const isOld = language === 'ignition' && majorOf(raw) === OLD_MAJOR
    const schema = language === 'butane' ? BUTANE : isOld ? IGNITION_2 : IGNITION
    const noVersion = whyNoVersion(new View(raw), language)
    if (noVersion !== undefined) this.#add('error', noVersion.message, noVersion.origin)
    // Version 1 has different keys, so the schema does not apply.
    if (isVersion1(new View(raw))) return undefined
    const wrong = checkConfig(raw, schema, language)
    this.#addAll(wrong)
    if (hasErrors(wrong)) return undefined
    const value = knownPart(raw, schema, language)
    if (!isOld) return value
    const at = new View(raw).map('ignition').at('version')
    this.#add('warning', 'version 2 is deprecated and is read as 3.4.0: convert it', at)
    return this.#translated(value)
  }

  #readContainerLinux(raw: Value): Value | undefined {
    const wrong = checkConfig(raw, CONTAINER_LINUX, 'butane')
    this.#addAll(wrong)
    if (hasErrors(wrong)) return undefined
    this.#add(
      'warning',
      'a Container Linux Config is read as Ignition 3; write new ones in Butane',
      raw.origin,
    )
    const known = knownPart(raw, CONTAINER_LINUX, 'butane')
    noteUntranslated(new View(known), this.notes)
    const { value, findings } = translateContainerLinux(known, this.#substitutes)
    this.#addAll(findings)
    return this.#translated(value)
  }

  #embedded(written: Value): Value {
    if (this.#locals === undefined) return written
    const { value, findings } = embedLocals(written, this.#locals)
    this.#addAll(findings)
    return value
  }

  #translated(old: Value): Value {
    const { value, findings } = translateVersion2(old)
    this.#addAll(findings)
    return value
  }

  #other(reference: View, depth: number): Value | undefined {
    if (--this.#budget.children === -1)
      this.#add('error', `more than ${CHILDREN_MAX} configurations are merged`, reference.origin)
    // Either limit has been reported once.
    if (this.#budget.children < 0 || this.#budget.values < 0) return undefined
    try {
      if (depth >= DEPTH_MAX)
        throw new ResourceError('configurations are nested too deeply', reference.origin)
      const content = readResource(reference, this.#children)
      const bytes = content?.kind === 'remote' ? this.#fetched.get(content.url) : content?.bytes
      if (content !== undefined && bytes !== undefined) return this.#child(bytes, content, reference, depth)
      if (content?.kind === 'remote') this.references.push({ ...content, origin: reference.at('source') })
    } catch (error) {
      if (!(error instanceof ResourceError)) throw error
      this.findings.push({ severity: 'error', message: error.message, ...error.origin })
    }
    return undefined
  }

  /** Reads a referenced configuration. Its findings quote its own lines, and are reported at the reference. */
  #child(bytes: Uint8Array, content: Content, reference: View, depth: number): Value | undefined {
    const name = content.kind === 'remote' ? shownUrl(content.url) : 'the configuration in it'
    const told = this.findings.length
    const decoded = decodeText(bytes)
    if ('problem' in decoded)
      throw new ResourceError(`${name}, line ${decoded.line}: ${decoded.problem}`, reference.at('source'))
    const value = this.read(decoded.text, 'ignition', depth + 1)
    const own = this.findings.splice(told)
    for (const { severity, message, line, column } of own) {
      const at = line === 0 ? '' : `, line ${line}:${column}`
      this.findings.push({ severity, message: `${name}${at}: ${message}`, ...reference.at('source') })
    }
    return value === undefined ? undefined : relocate(value, name)
  }

  /** A spread would overflow the stack with a finding for each value. */
  #addAll(findings: readonly Finding[]): void {
    for (const finding of findings) this.findings.push(finding)
  }

  #add(severity: Severity, message: string, { path, line, column }: Origin): void {
    this.findings.push({ severity, message, path, line, column })
  }
}

function languageOf(dialect: Dialect): Language {
  return dialect === 'container-linux' ? 'butane' : dialect
}

/** `isNamed` tells whether a reference names anything: programs write out unset ones. */
function isNamed(reference: View): boolean {
  const source = reference.text('source')
  return reference.has('inline') || (source !== undefined && source !== 'data:,')
}

/** The first number of the version of a document. */
function majorOf(raw: Value): number {
  return Number.parseInt(new View(raw).map('ignition').text('version') ?? '', 10)
}

/** A URL for messages: one line, without the password or the signed query that may be in it. */
function shownUrl(url: string): string {
  const text = withoutSecrets(url, { keepsPlainQuery: true })
    .slice(0, URL_SHOWN_MAX + 1)
    .replaceAll(/[^\x20-\x7e]/g, '?')
  return text.length > URL_SHOWN_MAX ? `${text.slice(0, URL_SHOWN_MAX)}…` : text
}

/** `relocate` marks all origins in a value as belonging to the named document. */
function relocate(value: Value, name: string): Value {
  const origin = { ...value.origin, path: `${value.origin.path} of ${name}` }
  if (value.kind === 'text') return { ...value, origin }
  if (value.kind === 'list') return { ...value, items: value.items.map(item => relocate(item, name)), origin }
  const entries = value.entries.map(entry => ({
    ...entry,
    origin: { ...entry.origin, path: `${entry.origin.path} of ${name}` },
    value: relocate(entry.value, name),
  }))
  return { ...value, entries, origin }
}
