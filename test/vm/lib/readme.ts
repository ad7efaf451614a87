import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { stripVTControlCharacters } from 'node:util'
import type { Terminal } from '../../../build/vm/machine/host/terminal.ts'
import { ROOT } from './image.ts'
import type { Orlop } from './orlop.ts'

/** A command of the README, with the lines that stand below it. */
export interface Step {
  line: string
  output: string[]
}

/** Parts of the output that differ from run to run. */
const VARYING: readonly [RegExp, string][] = [
  [/\b[0-9a-f]{8}\.\.\./g, 'ID'],
  [/\b(tcg|kvm)\b/g, 'ACCELERATOR'],
  [/\s+/g, ' '],
]
const MACHINE = /(?<=core-0|172\.17\.8\.10)[1-3]/g

/** The README's commands, typed one after another in the checkout. */
export class Readme {
  /** The steps that were not typed yet. */
  readonly left: Step[] = []
  /** The numbers of the machines that play the README's core-01, core-02 and core-03: fleet chooses anew each time. */
  roles: readonly string[] = ['1', '2', '3']
  readonly #orlop: Orlop
  /** The last output of each step, with the carriage returns by which a line replaces a progress bar. */
  readonly #printed = new Map<Step, string>()

  constructor(orlop: Orlop) {
    this.#orlop = orlop
    const text = readFileSync(join(ROOT, 'README.md'), 'utf8')
    for (const [, block] of text.matchAll(/^```console\n(.*?)^```$/gms))
      for (const line of block!.trimEnd().split('\n')) {
        if (line.startsWith('$ ')) this.left.push({ line: line.slice(2), output: [] })
        else if (line !== '…') this.left.at(-1)!.output.push(line)
      }
  }

  /** Takes the next step. @throws Error when its command lacks these words */
  next(words: string): Step {
    const step = this.left.shift()
    if (step?.line.includes(words)) return step
    throw new Error(`the README's next command is '${step?.line}', and the test expects '${words}'`)
  }

  open(step: Step): Terminal {
    const terminal = this.#orlop.shell(this.#cast(step.line))
    this.#printed.set(step, '')
    terminal.onData(data => this.#printed.set(step, this.#printed.get(step) + data))
    return terminal
  }

  /** Types a step. `missing` lists the README's lines that it did not print. @throws Error when it fails */
  async run(step: Step, terminal: Terminal = this.open(step)): Promise<{ text: string; missing: string[] }> {
    const status = await terminal.ended
    if (status !== 0) throw new Error(`${step.line} ended with status ${status}:\n${terminal.text}`)
    return { text: terminal.text, missing: this.missing(step) }
  }

  /** The README's lines of a step that its last run did not print. */
  missing(step: Step): string[] {
    const text = stripVTControlCharacters(this.#printed.get(step) ?? '')
    const printed = new Set(text.split(/[\r\n]/).map(steady))
    return step.output.filter(line => !printed.has(steady(this.#cast(line))))
  }

  #cast(text: string): string {
    return text.replace(MACHINE, number => this.roles[Number(number) - 1]!)
  }
}

function steady(line: string): string {
  return VARYING.reduce((text, [pattern, mark]) => text.replace(pattern, mark), line).trim()
}
