import { basename, dirname, join } from 'node:path'
import type { TargetState, UnitOption } from '#lib/fleet/model.ts'
import type { UnitBody } from '#lib/fleet/shapes.ts'
import { plainText } from '#lib/fleet/text.ts'
import { hashUnit, UnitSyntaxError } from '#lib/fleet/unit/file.ts'
import { nameFromArgument, nameProblem, splitName } from '#lib/fleet/unit/name.ts'
import { readUnit } from '#lib/fleet/unit/saved.ts'
import { optionsProblem, optionsWarnings } from '#lib/fleet/unit/validate.ts'
import type { Client } from './client.ts'
import { Failure, type Io } from './io.ts'
import { View } from './view.ts'

/** `CreationIo` is the part of `Io` needed to create a unit. */
type CreationIo = Pick<Io, 'out' | 'err' | 'readFile'>

/** `Creation` says how units come into the registry for a command. */
export interface Creation {
  io: CreationIo
  client: Pick<Client, 'unit'>
  /** `replace` says whether the local text replaces a different one in the registry. */
  replace: boolean
  /** States of units that the command may replace. */
  replaceable: readonly TargetState[]
}

/** A text with where it came from. */
interface Source {
  options: UnitOption[]
  path: string
}

/**
 * `partsOf` splits a list of units into consecutive batches of independent units. A template comes in a batch before
 * its instances, and a unit that is named twice is checked again in a new batch.
 */
export function partsOf(words: readonly string[]): string[][] {
  const parts: string[][] = []
  let names = new Set<string>()
  let isOver = true
  for (const word of words) {
    const name = nameFromArgument(word)
    const { isTemplate } = splitName(name)
    if (isOver || isTemplate || names.has(name)) {
      parts.push([])
      names = new Set()
    }
    parts.at(-1)!.push(word)
    names.add(name)
    isOver = isTemplate
  }
  return parts
}

/** `lookAhead` fetches units and their templates in bulk. It returns undefined if the cluster cannot do that. */
export async function lookAhead(words: readonly string[], client: Client): Promise<View | undefined> {
  const names = words.map(nameFromArgument).flatMap(name => {
    const { template, instance } = splitName(name)
    return instance === '' ? [name] : [name, template]
  })
  const bulk = await client.getBulk?.([...new Set(names)])
  return bulk === undefined ? undefined : new View(client, bulk.units, bulk.states)
}

/**
 * `missingUnit` finds out what must be written so that a unit is in the registry.
 * It takes the text from a file or a template, and writes nothing.
 *
 * A unit that is replaced keeps its desired state, so that one that runs is restarted once, where it is.
 *
 * @returns undefined when nothing is to be written
 * @throws Failure that names the unit
 */
export async function missingUnit(argument: string, creation: Creation): Promise<UnitBody | undefined> {
  const { io, client, replace } = creation
  const name = nameFromArgument(argument)
  const present = await client.unit(name)
  if (present !== undefined && !replace) {
    await warnOfDifference(argument, present, creation)
    return undefined
  }
  const source = await findSource(argument, name, creation)
  if (present !== undefined && !mayReplace(present, source, creation)) return undefined
  const { options } = source
  checkUnit(name, options, io)
  return { name, options, desiredState: present?.desiredState ?? 'inactive' }
}

/** Writes a unit that is missing, or has another text. */
export async function writeUnit(
  { name, options = [], desiredState }: UnitBody,
  client: Client,
): Promise<void> {
  await client.put({ name, options, ...(desiredState === 'inactive' ? {} : { desiredState }) })
}

/** The text of a unit from a local file, and for an instance from that of its template; undefined without one. */
export async function readLocal(
  argument: string,
  io: CreationIo,
): Promise<(Source & { isTemplate: boolean }) | undefined> {
  const name = nameFromArgument(argument)
  const { template: templateName, isTemplate, instance } = splitName(name)
  // The argument may lack the suffix that the name has.
  for (const path of basename(argument) === name ? [argument] : [argument, join(dirname(argument), name)]) {
    const bytes = await io.readFile(path)
    if (bytes !== undefined) return { options: parse(bytes, path), path, isTemplate: false }
  }
  if (instance === '' || isTemplate) return undefined
  const path = join(dirname(argument), templateName)
  const template = await io.readFile(path)
  return template === undefined ? undefined : { options: parse(template, path), path, isTemplate: true }
}

/** Checks a unit as the API does, and warns of options that have no effect. */
export function checkUnit(name: string, options: readonly UnitOption[], io: CreationIo): void {
  const problem = nameProblem(name) ?? optionsProblem(options)
  if (problem !== undefined) throw new Failure(`Unit ${name}: ${problem}`)
  if (options.length === 0) throw new Failure(`Unit ${name}: the file has no section with an option in it`)
  for (const warning of optionsWarnings(options)) io.err(`WARN: Unit ${name}: ${warning}\n`)
}

async function warnOfDifference(argument: string, present: UnitBody, { io }: Creation): Promise<void> {
  const local = await readLocal(argument, io)
  if (local === undefined || hashUnit(local.options) === hashUnit(present.options ?? [])) return
  const what = local.isTemplate ? 'local template unit file' : 'local unit file'
  io.err(
    `WARNING: Unit ${present.name} in registry differs from ${what} ${local.path}. Add --replace to override.\n`,
  )
}

function mayReplace(present: UnitBody, source: Source, { io, replaceable }: Creation): boolean {
  const { name, options = [], desiredState = 'inactive' } = present
  if (hashUnit(options) === hashUnit(source.options)) {
    io.out(`Found same Unit(${name}) in Registry, nothing to do\n`)
    return false
  }
  if (replaceable.includes(desiredState)) return true
  io.err(
    `Warning: can not replace Unit(${name}) in state '${desiredState}', use the appropriate command: fleetctl update ${name}\n`,
  )
  return false
}

async function findSource(argument: string, name: string, creation: Creation): Promise<Source> {
  const { io, client, replace } = creation
  const local = await readLocal(argument, io)
  const { template, isTemplate, instance } = splitName(name)
  if (local !== undefined && !local.isTemplate) return local
  if (instance === '' || isTemplate)
    throw new Failure(`unable to find Unit(${name}) in Registry or on filesystem`)
  const known = await client.unit(template)
  const options = known?.options ?? []
  const differs = known !== undefined && local !== undefined && hashUnit(local.options) !== hashUnit(options)
  if (differs) {
    const remedy = replace
      ? `The registry is unchanged; fleetctl submit --replace ${local.path} replaces the template too.`
      : 'Add --replace to override.'
    io.err(
      `WARNING: Unit ${template} in registry differs from local template unit file ${local.path}. ${remedy}\n`,
    )
  }
  if (known !== undefined && !(differs && replace)) return { options, path: template }
  if (local !== undefined) return local
  throw new Failure(
    `failed getting Unit(${name}) from template: unable to find template Unit(${template}) in Registry or on filesystem`,
  )
}

function parse(bytes: Uint8Array, path: string): UnitOption[] {
  try {
    return readUnit(plainText(bytes, path))
  } catch (error) {
    if (!(error instanceof UnitSyntaxError)) throw error
    throw new Failure(`${path}: ${error.message}`)
  }
}
