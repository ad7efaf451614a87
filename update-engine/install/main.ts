import { readFile } from 'node:fs/promises'
import { FlagError } from '#lib/cli/flags.ts'
import { describeFailure } from '#lib/errors.ts'
import { install, type Output } from './host/install.ts'
import { helpText, readKernelWords, readSettings, type Settings } from './install-flags.ts'

const EXIT_USAGE = 2
const STEPS = 20

/**
 * The program `orlop-install`, also called `coreos-install`: puts the system that runs from memory on a disk.
 *
 * @param args without the name of the program
 * @returns the status of the process: 0 done, 1 refused or failed, 2 for a wrong command line
 */
export async function main(args: string[]): Promise<number> {
  const err = (line: string) => void process.stderr.write(`orlop-install: ${line}\n`)
  let settings: Settings | undefined
  try {
    settings = readSettings(args, readKernelWords(await readFile('/proc/cmdline', 'utf8')), err)
  } catch (error) {
    if (!(error instanceof FlagError)) throw error
    err(`${error.message}; see orlop-install --help`)
    return EXIT_USAGE
  }
  if (settings === undefined) {
    process.stdout.write(helpText())
    return 0
  }
  try {
    await install(settings, outputOf(settings, err))
    return 0
  } catch (error) {
    const line = describeFailure(error)
    if (line === undefined) throw error
    err(line)
    return 1
  }
}

function outputOf({ json }: Settings, warn: (line: string) => void): Output {
  const out = (line: string) => void process.stdout.write(`${line}\n`)
  let last = ''
  return {
    warn,
    tell: line => out(json ? JSON.stringify({ phase: 'plan', line }) : line),
    progress: (phase, done, total) => {
      const step = `${phase} ${Math.floor((done / total) * STEPS)}`
      if (step === last) return
      last = step
      if (json) out(JSON.stringify({ phase, done, total }))
      else out(`${phase === 'write' ? 'writing ' : 'checking'}  ${Math.floor((done / total) * 100)} %`)
    },
  }
}

// Called as a file of its own, as tests do; in the binary, its entry calls `main`.
if (import.meta.main)
  void main(process.argv.slice(2)).then(status => {
    process.exitCode = status
  })
