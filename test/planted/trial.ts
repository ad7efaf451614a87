import { mkdtempDisposable, readFile } from 'node:fs/promises'
import { stripTypeScriptTypes } from 'node:module'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { readIfThere } from '#lib/host/files.ts'
import type { Mistake } from '../lib/planted/bug.ts'
import { plant } from '../lib/planted/plant.ts'
import { startProgram, waitForEnd } from '../runner/group.ts'

const ROOT = join(import.meta.dirname, '../..')
const TIMEOUT_MS = 300_000
/** These errors mean that the edit is not valid code. A test that fails of them has found nothing. */
const BROKEN_EDIT = /\b(?:ReferenceError|SyntaxError|ERR_MODULE_NOT_FOUND)\b/

export interface Trial {
  /** Only `found` shows that the test notices the mistake. */
  verdict:
    | 'found'
    | 'survived'
    | 'does not apply'
    | 'does not load'
    | 'never loaded'
    | 'hangs'
    | 'fails anyway'
  /** The first failed assertion, or the reason for another verdict. */
  detail: string
}

/** `tryMistake` runs a mistake's test with the mistake and, if it fails, without it. No file is changed on disk. */
export async function tryMistake(mistake: Mistake): Promise<Trial> {
  const files = [...new Set(mistake.edits.map(({ file }) => file))]
  for (const file of files) {
    let verdict: Trial['verdict'] = 'does not apply'
    try {
      const source = plant(mistake, file, await readFile(join(ROOT, file), 'utf8'))
      verdict = 'does not load'
      stripTypeScriptTypes(source)
    } catch (error) {
      return { verdict, detail: String(error) }
    }
  }
  await using folder = await mkdtempDisposable(join(tmpdir(), 'orlop-planted-'))
  const log = join(folder.path, 'loaded')
  const { output, failure, hasPassed, timedOut } = await runTest(mistake, {
    NODE_OPTIONS: `${process.env.NODE_OPTIONS ?? ''} --import=${import.meta.resolve('./preload.ts')}`,
    ORLOP_PLANTED: JSON.stringify({ bug: mistake, log }),
  })
  const loaded = (await readIfThere(log))?.toString().split('\n') ?? []
  const unloaded = files.find(file => !loaded.includes(file))
  if (timedOut) return { verdict: 'hangs', detail: output }
  if (!hasPassed && (failure === undefined || BROKEN_EDIT.test(output)))
    return { verdict: 'does not load', detail: output }
  if (unloaded !== undefined) return { verdict: 'never loaded', detail: unloaded }
  if (failure === undefined) return { verdict: 'survived', detail: mistake.test }
  const control = await runControl(mistake)
  return control.hasPassed
    ? { verdict: 'found', detail: failure }
    : { verdict: 'fails anyway', detail: control.output }
}

interface Run {
  output: string
  failure: string | undefined
  hasPassed: boolean
  timedOut: boolean
}

/** Several mistakes share a test, which has to pass without them only once. */
const controls = new Map<string, Promise<Run>>()

function runControl(mistake: Mistake): Promise<Run> {
  const key = `${mistake.test} ${mistake.grep}`
  if (!controls.has(key)) controls.set(key, runTest(mistake, {}))
  return controls.get(key)!
}

async function runTest({ test, grep }: Mistake, more: Record<string, string>): Promise<Run> {
  // This process's own settings of tap, such as a TAP_GREP that picks mistakes, are not for the child.
  const inherited = Object.entries(process.env).filter(([name]) => !name.startsWith('TAP'))
  const program = startProgram({
    command: [process.execPath, '--disable-warning=ExperimentalWarning', test],
    cwd: ROOT,
    env: { ...Object.fromEntries(inherited), ...more, TAP: '1', TAP_TIMEOUT: '0', TAP_GREP: grep },
  })
  const [{ code, timedOut }, stdout, stderr] = await Promise.all([
    waitForEnd(program, TIMEOUT_MS),
    text(program.stdout),
    text(program.stderr),
  ])
  const failure = /^\s*not ok \d+ - (.*)/m.exec(stdout)?.[1]
  return { output: stdout + stderr, failure, hasPassed: code === 0, timedOut }
}
