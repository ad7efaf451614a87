import { type ParseArgsOptionDescriptor, parseArgs } from 'node:util'
import { describeFailure } from '#lib/errors.ts'
import { armFailpoints } from '#lib/host/failpoint.ts'
import { nearest } from '#lib/text/nearest.ts'
import { runServe } from './host/run.ts'
import { SERVE_FLAGS, ServeUsageError } from './options.ts'

const HELP = `update-server: decides which machine gets which version when

usage: update-server --data DIR [--listen HOST:PORT] [--tls-cert FILE --tls-key FILE] [--release DIR]...
       update-server token NAME --data DIR [--role admin | --remove], update-server token --list --data DIR [--json]
       update-server export [FILE] --data DIR, update-server import FILE --data DIR
       update-server fake --machines 1000

flags:
`

/**
 * The program \`update-server\`, which is \`orlop serve\` in an image.
 *
 * @param args without the name of the program
 * @returns the status of the process: 2 for a wrong command line
 */
export async function main(args: string[]): Promise<number> {
  try {
    return await run(args)
  } catch (error) {
    if (!(error instanceof ServeUsageError)) throw error
    process.stderr.write(`update-server: ${describeFailure(error)}\n`)
    return 2
  }
}

async function run(args: string[]): Promise<number> {
  armFailpoints(process.env)
  const { values, positionals } = readArguments(args)
  if (values.help === true) {
    const lines = Object.entries(SERVE_FLAGS).map(
      ([name, { value = '', help }]) => `  ${`--${name} ${value}`.padEnd(20)} ${help}`,
    )
    process.stdout.write(`${HELP}${lines.join('\n')}\n`)
    return 0
  }
  const ended = new AbortController()
  for (const signal of ['SIGTERM', 'SIGINT'] as const) process.once(signal, () => ended.abort())
  const text = (flag: string): string | undefined => {
    const value = values[flag] ?? SERVE_FLAGS[flag]?.default
    return typeof value === 'string' ? value : undefined
  }
  const given = {
    operands: positionals,
    text,
    all: (flag: string) => [values[flag] ?? []].flat().filter(value => typeof value === 'string'),
    set: (flag: string) => values[flag] === true,
  }
  await runServe(given, {
    print: line => void process.stdout.write(`${line}\n`),
    log: line => void process.stderr.write(`${line}\n`),
    signal: ended.signal,
  })
  return 0
}

function readArguments(args: string[]) {
  const options: Record<string, ParseArgsOptionDescriptor> = { help: { type: 'boolean', short: 'h' } }
  for (const [name, { type, multiple = false }] of Object.entries(SERVE_FLAGS))
    options[name] = { type, multiple }
  checkFlags(
    parseArgs({ args, options, strict: false, tokens: true }).tokens.flatMap(token =>
      token.kind === 'option' ? [token.name] : [],
    ),
  )
  try {
    return parseArgs({ args, options, allowPositionals: true })
  } catch (error) {
    const sentence = error instanceof Error ? error.message.split('. ', 1)[0] : String(error)
    throw new ServeUsageError(`${sentence}`, 'see update-server --help')
  }
}

function checkFlags(names: readonly string[]): void {
  for (const [at, name] of names.entries()) {
    if (name === 'help') continue
    if (!Object.hasOwn(SERVE_FLAGS, name)) {
      const meant = nearest(name, Object.keys(SERVE_FLAGS))
      throw new ServeUsageError(
        `unknown flag '${name}'`,
        meant === undefined ? 'see update-server --help' : `did you mean --${meant}?`,
      )
    }
    if (SERVE_FLAGS[name]!.multiple || names.indexOf(name) === at) continue
    // systemd sets this variable for update-server.service, whose $ARGS override the flags before them.
    if (process.env.STATE_DIRECTORY === undefined)
      throw new ServeUsageError(`--${name} is given twice`, 'give it once')
    process.stderr.write(`update-server: --${name} is given twice; using the last one\n`)
  }
}

// Called as a file of its own, as tests do; in the binary, its entry calls `main`.
if (import.meta.main)
  void main(process.argv.slice(2)).then(
    status => process.exit(status),
    (error: unknown) => {
      const line = describeFailure(error) ?? (error instanceof Error ? error.stack : String(error))
      process.stderr.write(`update-server: ${line}\n`)
      process.exit(1)
    },
  )
