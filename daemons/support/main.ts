import { hostname } from 'node:os'
import { zstdCompressSync } from 'node:zlib'
import { FlagError, type FlagSpec, type Flags, parseFlags } from '#lib/cli/flags.ts'
import { describeFlags } from '#lib/cli/help.ts'
import { UserError } from '#lib/errors.ts'
import { printable } from '#lib/printable.ts'
import { CONTENTS, collect, type Runner } from './bundle.ts'
import { checkOutput, writeOutput } from './host/output.ts'
import { runBounded } from './host/run.ts'
import { listParts, OUTPUT_BYTES_MAX } from './parts.ts'
import { packTar } from './tar.ts'

const TIMEOUT_SECONDS_MAX = 600
const FLAGS: readonly FlagSpec[] = [
  {
    names: ['since'],
    type: 'string',
    placeholder: 'TIME',
    usage: "start the journal there: -2h, yesterday, '2026-03-01 14:00'",
  },
  {
    names: ['output', 'o'],
    type: 'string',
    placeholder: 'FILE',
    usage: 'a new file, or - for standard output; by default a file in /tmp',
  },
  {
    names: ['timeout'],
    type: 'uint',
    placeholder: 'SECONDS',
    default: '10',
    usage: 'the time for each command',
  },
  { names: ['help', 'h'], type: 'bool', usage: 'this text' },
]
const HELP = `orlop-support: collects the state of this machine in one tar.zst, for a bug report

usage: sudo orlop-support [--since TIME] [--output FILE] [--timeout SECONDS]

${describeFlags(FLAGS).join('\n')}

${CONTENTS}

examples:
  sudo orlop-support --since -2h
  ssh core@HOST sudo orlop-support --output - > support.tar.zst
`

function say(line: string): void {
  process.stderr.write(`orlop-support: ${printable(line)}\n`)
}

function readFlags(args: string[]): Flags {
  const { flags, rest } = parseFlags(FLAGS, args)
  if (rest.length > 0) throw new FlagError(`unexpected argument '${rest[0]}'`)
  if (flags.number('timeout') < 1 || flags.number('timeout') > TIMEOUT_SECONDS_MAX)
    throw new FlagError(`--timeout must be from 1 to ${TIMEOUT_SECONDS_MAX} seconds`)
  for (const name of ['since', 'output'])
    if (flags.given(name) && flags.text(name) === '') throw new FlagError(`--${name} is empty`)
  for (const line of flags.overridden()) say(`warning: ${line}`)
  return flags
}

/** journalctl alone knows all its forms of a time. Other failures of it are noted in the bundle. */
async function checkSince(since: string, run: Runner): Promise<void> {
  const { stderr } = await run(['journalctl', `--since=${since}`, '--lines=0'], OUTPUT_BYTES_MAX)
  if (stderr.includes('Failed to parse timestamp'))
    throw new FlagError(`invalid --since '${since}': expected a time such as -2h or '2026-03-01 14:00'`)
}

async function writeBundle(flags: Flags): Promise<void> {
  if (process.getuid?.() !== 0) throw new UserError('only root can read all parts of the bundle', 'use sudo')
  const run: Runner = (command, bytesMax) => runBounded(command, bytesMax, flags.number('timeout') * 1000)
  const since = flags.text('since') || undefined
  if (since !== undefined) await checkSince(since, run)
  const now = new Date()
  const host = hostname()
    .replaceAll(/[^\w-]/g, '_')
    .slice(0, 32)
  const name = `orlop-support-${host}-${now.toISOString().replaceAll(/[-:]|\.\d+/g, '')}`
  const path = flags.text('output') || `/tmp/${name}.tar.zst`
  await checkOutput(path)

  const files = await collect(listParts(since), run, say)
  const archive = packTar(new Map([...files].map(([file, text]) => [`${name}/${file}`, text])), now)
  await writeOutput(path, zstdCompressSync(archive))
  process.stderr.write(`${CONTENTS}\nTo read it: tar --zstd -xOf FILE | less\n`)
  if (path !== '-') process.stdout.write(`${path}\n`)
}

/** The program `orlop-support`. Returns the exit status: 0 when a bundle was written, 2 for wrong usage. */
export async function main(args: string[]): Promise<number> {
  try {
    const flags = readFlags(args)
    if (flags.on('help')) process.stdout.write(HELP)
    else await writeBundle(flags)
    return 0
  } catch (error) {
    if (!(error instanceof FlagError)) throw error
    say(`${error.message}; see orlop-support --help`)
    return 2
  }
}
