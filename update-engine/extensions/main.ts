import { mkdir } from 'node:fs/promises'
import { dirname } from 'node:path'
import { parseArgs } from 'node:util'
import { mayAct } from '#lib/cli/consent.ts'
import { UserError } from '#lib/errors.ts'
import { processAsker } from '#lib/host/ask.ts'
import { withLock } from '#lib/host/flock.ts'
import { EXTENSION_NAME, type Extension } from './document.ts'
import { unitsIn } from './host/content.ts'
import { folderOf } from './host/layers.ts'
import { Manager } from './host/manager.ts'
import { EXTENSIONS_LOCK } from './host/store.ts'
import { planInstall, planRemove } from './plan.ts'

const LOCK = `/${EXTENSIONS_LOCK}`
const HELP = `extensionctl: adds packages to the system as overlays

usage: extensionctl list [--json]        list the extensions, and why any is not in use
       extensionctl install NAME|FILE... install extensions: all of them or none
       extensionctl remove NAME...       remove extensions and stop their services
       extensionctl explain NAME|FILE    show an extension's packages and units

install and remove show a plan on a terminal, and ask unless you give --yes. --dry-run stops after the plan.

An extension fits one version of the system. Its packages are in /usr as if the system had come with them. A NAME is
downloaded from the update mirror. A system update also updates the installed extensions.

examples:
  sudo extensionctl install nfs
  sudo extensionctl install ./nfs-0.1.0.ext
  sudo extensionctl remove nfs
`

/** The program `extensionctl`. Returns the exit status: 0 done, 2 wrong usage. */
export async function main(args: string[]): Promise<number> {
  const { values, positionals } = parseWords(args)
  const [verb, ...operands] = positionals
  if (values.help || verb === undefined) {
    process.stdout.write(HELP)
    return values.help ? 0 : 2
  }
  const manager = new Manager(line => process.stderr.write(`extensionctl: ${line}\n`))
  if (verb === 'list' && operands.length === 0) return await list(manager, values.json === true)
  if (verb === 'explain' && operands.length === 1) return await explain(manager, operands[0]!)
  const caution = { isDryRun: values['dry-run'] === true, isYes: values.yes === true }
  if ((verb === 'start' || verb === 'restore') && operands.length === 0) {
    if (caution.isDryRun)
      throw new UserError(`${verb} is a step of the boot, and has no dry run`, 'see extensionctl list')
    return await change(() => manager[verb]())
  }
  if ((verb === 'remove' || verb === 'install') && operands.length > 0) {
    if (!caution.isDryRun) requireRoot()
    if (!(await mayAct(processAsker(), caution, () => planOf(verb, operands, manager)))) return 0
    return verb === 'remove' ? await change(() => manager.remove(operands)) : await install(manager, operands)
  }
  throw new UserError(`unknown command '${positionals.join(' ')}'`, 'see extensionctl --help')
}

function parseWords(args: string[]) {
  try {
    const options = {
      json: { type: 'boolean' },
      'dry-run': { type: 'boolean' },
      yes: { type: 'boolean', short: 'y' },
      help: { type: 'boolean', short: 'h' },
    } as const
    return parseArgs({ args, allowPositionals: true, options })
  } catch (error) {
    throw new UserError(error instanceof Error ? error.message : String(error), 'see extensionctl --help')
  }
}

async function planOf(
  verb: 'install' | 'remove',
  words: readonly string[],
  manager: Manager,
): Promise<string[]> {
  const states = await manager.list()
  if (verb === 'remove') return planRemove(words, states)
  const wanted = await Promise.all(words.map(word => (EXTENSION_NAME.test(word) ? word : manager.open(word))))
  return planInstall(wanted, states)
}

function requireRoot(): void {
  if (process.getuid?.() !== 0) throw new UserError('only root can change extensions', 'use sudo')
}

async function change(act: () => Promise<void>): Promise<number> {
  requireRoot()
  await mkdir(dirname(LOCK), { recursive: true })
  await withLock(LOCK, act)
  return 0
}

async function install(manager: Manager, words: readonly string[]): Promise<number> {
  let added: Extension[] = []
  await change(async () => {
    added = await manager.install(words)
  })
  if (added.length === 0) process.stdout.write('they are installed already\n')
  for (const { name, packages } of added) process.stdout.write(`installed ${name}: ${packages.join(', ')}\n`)
  await manager.tellAgent(added)
  return 0
}

async function list(manager: Manager, isJson: boolean): Promise<number> {
  const states = await manager.list()
  if (isJson) {
    process.stdout.write(`${JSON.stringify(states)}\n`)
    return 0
  }
  for (const { extension, state, reason } of states)
    process.stdout.write(
      `${extension.name.padEnd(16)} ${state === 'used' ? extension.summary : `${state}: ${reason}`}\n`,
    )
  if (states.length === 0) process.stdout.write('no extensions\n')
  return 0
}

async function explain(manager: Manager, which: string): Promise<number> {
  const found = (await manager.list()).find(({ extension }) => extension.name === which)
  const extension: Extension = found?.extension ?? (await manager.open(which))
  const units = found === undefined ? extension.units : await unitsIn(folderOf(extension))
  const lines = [
    `${extension.name}: ${extension.summary}`,
    `for version ${extension.version} of the system`,
    ...(found === undefined || found.reason === '' ? [] : [`${found.state}: ${found.reason}`]),
    ...extension.packages.map(name => `package ${name}`),
    ...units.map(unit => `unit ${unit}${extension.units.includes(unit) ? ', which is started' : ''}`),
  ]
  process.stdout.write(`${lines.join('\n')}\n`)
  return 0
}
