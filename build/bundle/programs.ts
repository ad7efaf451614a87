import { UserError } from '#lib/errors.ts'
import { isObject } from '#lib/object.ts'
import { parseJson } from '#lib/text/json.ts'

/**
 * `RUNTIME_FLAGS` are Node's options for every program in the binary. By default four threads help V8 to collect garbage.
 * On a small machine they take all processors, and etcd's clients then wait 20 ms and more.
 */
export const RUNTIME_FLAGS: readonly string[] = ['--v8-pool-size=1']

/** The programs of the multicall binary: the name a program is called by → its module, from the repository's root. */
export type Programs = ReadonlyMap<string, string>

/**
 * Programs that mostly wait run in V8's interpreter, with a heap that grows slowly. The flags are set only after the
 * program has loaded, because V8 refuses a code cache that was made under other flags.
 */
const FRUGAL_PROGRAMS = ['appd', 'meshd']
const FRUGAL_FLAGS =
  '--no-sparkplug --no-maglev --no-turbofan --optimize-for-size --semi-space-growth-factor=1'

/**
 * Parses image/programs.json.
 *
 * @throws UserError naming the file and the program for anything that is not a `name: module.ts` pair
 */
export function parsePrograms(text: string, file: string): Programs {
  const value = parseJson(text, file)
  if (!isObject(value)) {
    throw new UserError(`${file}: must be an object of program names and modules`)
  }
  const programs = new Map<string, string>()
  for (const [name, module] of Object.entries(value)) {
    if (!/^[a-z][a-z0-9_-]{0,31}$/.test(name))
      throw new UserError(`${file}: invalid program name '${name}'`, 'use a-z, 0-9, _ and -')
    if (
      typeof module !== 'string' ||
      !/^(daemons|update-engine)\/[\w/.-]+\.ts$/.test(module) ||
      module.includes('..')
    ) {
      throw new UserError(`${file}: ${name}: the module must be a .ts file under daemons/ or update-engine/`)
    }
    programs.set(name, module)
  }
  if (programs.size === 0) throw new UserError(`${file}: names no program`)
  return programs
}

/**
 * `multicallSource` generates the entry point of a bundle. It picks a program by the name it was called by, runs its
 * `main` and reports its failure.
 */
export function multicallSource(programs: Programs): string {
  const sorted = [...programs]
    .sort(([a], [b]) => (a < b ? -1 : 1))
    .map(([name, module]) => [name, `./${module}`].map(word => JSON.stringify(word)))
  // A code cache holds only the top level, and esbuild wraps each module that is imported late in a function.
  const isOne = new Set(programs.values()).size === 1
  const table = sorted.map(([name, path]) => `  ${name}: () => ${isOne ? 'only' : `import(${path})`},`)
  return `import { writeFileSync } from 'node:fs'
import { basename } from 'node:path'
import { describeFailure } from '#lib/errors.ts'
${isOne ? `import * as only from ${sorted[0]![1]}` : ''}
const programs = {
${table.join('\n')}
}

async function run() {
  // Of Node's own environment variables this one would have every program write files where its caller says.
  // NODE_OPTIONS is not read at all. (Node notices at its end that there is nothing to write, and says so.)
  if (process.env.NODE_V8_COVERAGE !== undefined) {
    delete process.env.NODE_V8_COVERAGE
    require('node:v8').stopCoverage()
  }
  let [name, ...args] = [basename(process.argv0), ...process.argv.slice(2)]
  // Called by the binary's own name, the first word is the program.
  if (!Object.hasOwn(programs, name)) name = args.shift() ?? ''
  if (!Object.hasOwn(programs, name)) {
    process.stderr.write('orlop: ' + (name === '' ? 'no program named' : 'no program ' + name) + '; it holds: ' + Object.keys(programs).join(', ') + '\\n')
    return 2
  }
  // Node calls its process MainThread. pgrep, top and systemctl status should show the name of the program.
  try {
    writeFileSync('/proc/self/comm', name)
  } catch {
    // The name is only cosmetic.
  }
  try {
    const program = await programs[name]()
    if (${JSON.stringify(FRUGAL_PROGRAMS)}.includes(name)) require('node:v8').setFlagsFromString('${FRUGAL_FLAGS}')
    return await program.main(args)
  } catch (error) {
    const line = describeFailure(error)
    process.stderr.write(name + ': ' + (line ?? (error instanceof Error ? error.stack : String(error))) + '\\n')
    return 1
  }
}

run().then(status => { process.exitCode = status })
`
}
