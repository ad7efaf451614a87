// Gives command lines to the parsers of our programs. No command runs: a stand-in takes the place of each.

import { spawnSync } from 'node:child_process'
import { join } from 'node:path'
import { describeFailure } from '#lib/errors.ts'
import { asksForHelp, parseCommandLine } from '../../../build/cli/command.ts'
import { ACTION_PAGES } from '../../../build/cli/help-texts.ts'
import { COMMANDS as ORLOP } from '../../../build/cli/host/commands.ts'
import { help } from '../../../build/cli/host/help.ts'
import { splitChoice, VERBS } from '../../../build/cli/verbs.ts'
import { readSettings as readCloudinit } from '../../../daemons/cloudinit/cloudinit-flags.ts'
import { COMMANDS as ETCDCTL_V2, runProgram as runEtcdctlV2 } from '../../../daemons/etcdctl/host/program.ts'
import { ETCDCTL } from '../../../daemons/etcdctl/v3/host/program.ts'
import { run as runV3 } from '../../../daemons/etcdctl/v3/host/run.ts'
import { ETCDUTL } from '../../../daemons/etcdctl/v3/host/utility.ts'
import { COMMANDS as FLEETCTL, runProgram as runFleetctl } from '../../../daemons/fleetctl/program.ts'
import { COMMANDS as LOCKSMITHCTL } from '../../../daemons/locksmith/ctl/commands.ts'
import { runProgram as runLocksmithctl } from '../../../daemons/locksmith/ctl/program.ts'
import { COMMANDS as MESHCTL } from '../../../daemons/mesh/ctl/commands.ts'
import { runProgram as runMeshctl } from '../../../daemons/mesh/ctl/program.ts'
import { readSettings as readInstall, readKernelWords } from '../../../update-engine/install/install-flags.ts'
import { checkUsage } from '../../../update-engine/server/usage.ts'
import { ROOT } from '../sources.ts'
import { isPlaceholder } from './find.ts'
import { HOLE } from './texts.ts'

/** It throws if the program would refuse the words. */
type Parser = (words: string[]) => unknown

/** Something of each kind that flags and operands take. */
const SAMPLES = ['1', '1.0.0', 'amd64', 'ignition', '1h', 'shop', '1'.repeat(64)]

class Refusal extends Error {}

/** `whyRefused` returns the program's answer to a wrong command line, and undefined for a right one. */
export async function whyRefused(program: string, words: readonly string[]): Promise<string | undefined> {
  if (words.some(word => word.includes(HOLE + HOLE))) return 'two values in one word cannot be judged'
  const answers = []
  for (const sample of words.some(isPlaceholder) ? SAMPLES : ['']) {
    try {
      await PARSERS[program]!(
        words.map(word =>
          word.includes(HOLE) ? word.replaceAll(HOLE, sample) : isPlaceholder(word) ? sample : word,
        ),
      )
      return undefined
    } catch (error) {
      answers.push(describeFailure(error) ?? (error as Error).message)
    }
  }
  return answers[0]
}

/** The commands check their operands as they run, so these are counted against the usage line. */
function countOperands(usage: string, operands: readonly string[]): void {
  const fits = usage
    .replaceAll(/\[-[^[\]]*(\[[^[\]]*\]\S*)?\](\.\.\.)?|--[\w-]+( [A-Z]+| <\w+>)?/g, '')
    .split(' | ')
    .some(form => {
      const count = (text: string) => text.replaceAll(/[[\]]/g, '').match(/<[^>]*>|[^\s.]+/g)?.length ?? 0
      const [min, max] = [count(form.replace(/\[.*\]/, '')), form.includes('...') ? Infinity : count(form)]
      return operands.length >= min && operands.length <= max
    })
  if (!fits) throw new Refusal(`the operands '${operands.join(' ')}' do not fit '${usage}'`)
}

/** `through` runs a program whose commands are stand-ins. Its `Io` can only print. */
function through(run: (words: string[], io: never) => Promise<number>): Parser {
  return async words => {
    let said = ''
    const io = {
      out() {},
      err(text: string) {
        said += text
      },
      env: {},
    }
    const status = await run(words, io as never)
    if (status !== 0 || said !== '') throw new Refusal(said.trim() || `exit status ${status}`)
  }
}

interface Entry {
  commands?: readonly Entry[]
  run?: unknown
  plan?: unknown
}

function disarm<T extends Entry>(commands: readonly T[], check: (command: T, call: never) => void): void {
  for (const command of commands) {
    disarm((command.commands ?? []) as T[], check)
    if (command.plan !== undefined) command.plan = async () => []
    if (command.run !== undefined)
      command.run = async (call: never) => {
        check(command, call)
        return 0
      }
  }
}

type Call = { words: string[]; operands: string[]; flags: { given(name: string): boolean } }

disarm(
  FLEETCTL.filter(({ name }) => name !== 'version'),
  ({ usage }, { words }: Call) => countOperands(usage, words),
)
disarm(LOCKSMITHCTL, ({ operands }, call: Call) => countOperands(operands, call.operands))
disarm(MESHCTL, () => {})
for (const commands of [ETCDCTL_V2, ETCDCTL.commands, ETCDUTL.commands] as (readonly (Entry & {
  operands?: string
})[])[])
  disarm(commands, ({ operands = '' }, { words }: Call) => countOperands(operands, words))

/** On a laptop it also takes the flags that choose a cluster. */
const fleetctl = through((words, io) =>
  runFleetctl(
    words.filter((word, at) => !/^--(local|cluster)$/.test(word) && words[at - 1] !== '--cluster'),
    io,
  ),
)

async function orlop(line: string[]): Promise<unknown> {
  const { choice, rest } = splitChoice(line)
  const [name = '', ...words] = rest
  if (VERBS.includes(name) || (name === 'help' && VERBS.includes(words[0]!))) return await fleetctl(line)
  if (choice.length > 0 && name !== 'cluster') throw new Refusal(`${choice[0]} does not apply to ${name}`)
  const find = (word: string) => {
    const found = ORLOP.find(command => command.name === word)
    if (found === undefined) throw new Refusal(`orlop has no command '${word}'`)
    return found
  }
  if (['help', '--help'].includes(name)) return help(words, find, 'orlop')
  const command = find(name)
  if (asksForHelp(command, words)) return undefined
  const parsed = parseCommandLine(command, words)
  if (parsed.warnings?.length) throw new Refusal(parsed.warnings.join('; '))
  const [action = command.defaultAction ?? '', ...operands] = parsed.operands
  if (name === 'fleetctl' || action === 'fleetctl') return await fleetctl(parsed.rest!)
  if (name === 'serve') return checkUsage(parsed)
  const usage = ACTION_PAGES[name]?.[action]?.usage
  // The words after `--` of `cluster create` are for the deploy.
  if (usage !== undefined)
    countOperands(usage, [...operands, ...(action === 'create' ? [] : (parsed.rest ?? []))])
  return undefined
}

/**
 * These programs act right after they have parsed. So the parser gets `--help` before the words, by which it checks
 * the flags and ends, and the other words must fit a line of the help that it prints.
 */
function byHelp(name: string, ask: (words: string[]) => Promise<string>): Parser {
  return async words => {
    const text = await ask(['--help', ...words])
    if (words.some(word => /^--?help$/.test(word))) return
    // A flag's value may follow it.
    const hasValue = (flag = '') => flag.startsWith('-') && new RegExp(`${flag}(, \\S+)? [A-Z]{2}`).test(text)
    const [verb, ...operands] = words.filter((word, at) => !word.startsWith('-') && !hasValue(words[at - 1]))
    const unknown = words.find(
      word => /^-/.test(word) && !text.includes(word.split('=')[0]!) && name !== 'state-snapshot',
    )
    if (unknown !== undefined) throw new Refusal(`the help of ${name} has no ${unknown}`)
    if (verb === undefined) return
    const line = new RegExp(
      `^(?:(?:usage:)? +(?:sudo )?|.*, )(?:${name} )${verb}\\b(.*?)(?: {2}|(?<=\\.\\.\\.) [a-z]|,|$)|^  ${verb}  `,
      'm',
    ).exec(text)
    if (line === null) throw new Refusal(`${name} has no command '${verb}'`)
    countOperands(line[1] ?? '', operands)
  }
}

function program(name: string, path: string): [string, Parser] {
  const ask = async (words: string[]) => {
    const { main } = await import(join(ROOT, path))
    const [out, err] = [process.stdout.write, process.stderr.write]
    let text = ''
    process.stdout.write = process.stderr.write = (chunk: string) => {
      text += chunk
      return true
    }
    // Each of them answers `--help` before it first waits, so nothing else prints meanwhile.
    const status = main(words)
    ;[process.stdout.write, process.stderr.write] = [out, err]
    if ((await status) !== 0) throw new Refusal(text.trim())
    return text
  }
  return [name, byHelp(name, ask)]
}

/** The image's scripts are only asked for their help. */
function script(name: string): [string, Parser] {
  let text: string | undefined
  const ask = async () => {
    text ??= spawnSync('bash', [join(ROOT, 'image/overlay/usr/bin', name), '--help'], {
      encoding: 'utf8',
    }).stdout
    return text
  }
  return [name, byHelp(name, ask)]
}

const install: Parser = words => readInstall(words, readKernelWords(''))
const [v2, v3] = [through(runEtcdctlV2), through((words, io) => runV3(ETCDCTL, words, io))]

const PARSERS: Readonly<Record<string, Parser>> = {
  orlop,
  fleetctl,
  meshctl: through(runMeshctl),
  locksmithctl: through(runLocksmithctl),
  // It chooses the API by the command.
  etcdctl: async words =>
    await (v3(words) as Promise<void>).catch(error =>
      (v2(words) as Promise<void>).catch(() => Promise.reject(error)),
    ),
  etcdutl: through((words, io) => runV3(ETCDUTL, words, io)),
  'coreos-cloudinit': readCloudinit,
  'coreos-install': install,
  'orlop-install': install,
  'update-server': words => orlop(['serve', ...words]),
  ...Object.fromEntries([
    program('extensionctl', 'update-engine/extensions/main.ts'),
    program('slotctl', 'update-engine/slots/host/slotctl.ts'),
    program('update_engine_client', 'update-engine/agent/client/main.ts'),
    program('orlop-support', 'daemons/support/main.ts'),
    program('state-snapshot', 'daemons/apps/backup/snapshot/main.ts'),
    ...['orlop-reset', 'orlop-encryption', 'orlop-identity', 'enroll-secure-boot'].map(script),
  ]),
}

/** The programs whose command lines can be judged. */
export const PROGRAMS = Object.keys(PARSERS)
