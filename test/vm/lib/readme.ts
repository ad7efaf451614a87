import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { stripVTControlCharacters } from 'node:util'
import type { Test } from 'tap'
import type { Terminal } from '../../../build/vm/machine/host/terminal.ts'
import { ROOT } from './image.ts'
import type { Orlop } from './orlop.ts'

/** A command of a page, with the lines that stand below it. */
export interface Step {
  line: string
  output: string[]
}

/** Parts of the output that differ from run to run. */
const VARYING: readonly [RegExp, string][] = [
  [/\b[0-9a-f]{8}\.\.\./g, 'ID'],
  [/\b(tcg|kvm)\b/g, 'ACCELERATOR'],
  [/\b[A-Z][a-z]{2} \d\d \d\d:\d\d:\d\d\b/g, 'TIME'],
  [/\b(\d{4}-\d\d-\d\d )?\d\d:\d\d UTC\b/g, 'TIME'],
  [/\b\d{4}\.\d{3,4}\.\d+\b/g, 'RELEASE'],
  [/\bbackup \d+\b/g, 'BACKUP'],
  [/\[\d+\]:/g, '[PID]:'],
  // Machines lease their blocks in the order in which Docker starts.
  [/\b10\.184\.\d+\.\d+\b/g, 'CONTAINER'],
  [/\s+/g, ' '],
]
/** A session, or a file that the reader is told to save. */
const BLOCK = /(?:Save this as `([^`]+)`:\n\n```\w*|^```console)\n(.*?)^```$/gms
const MACHINE = /(?<=core-0|172\.17\.8\.10)[1-3]/g

interface Expected {
  /** The output names machines of the cluster's choice. */
  anyMachine?: boolean
  status?: number
}

/** The commands of the README or of another page, typed one after another. In their output, `…` stands for any text. */
export class Readme {
  /** The steps that were not typed yet. */
  readonly left: Step[] = []
  /** The numbers of the machines that play the page's core-01, core-02 and core-03, since fleet's choice varies. */
  roles: readonly string[] = ['1', '2', '3']
  readonly #orlop: Pick<Orlop, 'shell'>
  /** The last output of each step, with the carriage returns by which a line replaces a progress bar. */
  readonly #printed = new Map<Step, string>()

  /** @param own what the reader puts in place of the page's examples */
  constructor(orlop: Pick<Orlop, 'shell'>, page = 'README.md', own: Readonly<Record<string, string>> = {}) {
    this.#orlop = orlop
    let text = readFileSync(join(ROOT, page), 'utf8')
    for (const [example, value] of Object.entries(own)) text = text.replaceAll(example, value)
    for (const [, name, block] of text.matchAll(BLOCK)) {
      if (name !== undefined) this.left.push({ line: `cat > ${name} <<'END'\n${block}END`, output: [] })
      else
        for (const line of block!.trimEnd().split(/(?<!\\)\n/)) {
          if (line.startsWith('$ ')) this.left.push({ line: line.slice(2), output: [] })
          else if (line !== '…') this.left.at(-1)!.output.push(line)
        }
    }
  }

  /** Takes the next step. @throws Error when its command lacks these words */
  next(words: string): Step {
    const step = this.left.shift()
    if (step?.line.includes(words)) return step
    throw new Error(`the page's next command is '${step?.line}', and the test expects '${words}'`)
  }

  open(step: Step): Terminal {
    const terminal = this.#orlop.shell(this.#cast(step.line))
    this.#printed.set(step, '')
    terminal.onData(data => this.#printed.set(step, this.#printed.get(step) + data))
    return terminal
  }

  /** Types a step. `missing` lists the page's lines that it did not print. @throws Error when it fails */
  async run(step: Step, terminal: Terminal = this.open(step)): Promise<{ text: string; missing: string[] }> {
    const status = await terminal.ended
    if (status !== 0) throw new Error(`${step.line} ended with status ${status}:\n${terminal.text}`)
    return { text: terminal.text, missing: this.missing(step) }
  }

  /** Types the next command, which must print what the page shows, and returns its output. */
  async type(t: Test, words: string, { status = 0, ...expected }: Expected = {}): Promise<string> {
    const step = this.next(words)
    const terminal = this.open(step)
    const ended = await terminal.ended
    const screen = stripVTControlCharacters(this.#printed.get(step)!)
      .replaceAll(/\r+\n/g, '\n')
      .replaceAll(/^[^\n]*\r/gm, '')
    t.comment(`$ ${step.line.split('\n')[0]}\n${screen}`)
    if (ended !== status) throw new Error(`${step.line} exited with status ${ended}`)
    t.strictSame(this.missing(step, expected), [], words)
    return terminal.text
  }

  /** The page's lines of a step that its last run did not print. */
  missing(step: Step, { anyMachine = false } = {}): string[] {
    const plain = (line: string): string =>
      steady(anyMachine ? line.replace(MACHINE, 'N').replaceAll(',core-0N', '') : line)
    const text = stripVTControlCharacters(this.#printed.get(step) ?? '')
    const printed = text
      .split(/[\r\n]/)
      .map(plain)
      .join('\n')
    return step.output.filter(line => {
      const parts = plain(this.#cast(line)).split('…')
      return !new RegExp(`^${parts.map(RegExp.escape).join('.*')}$`, 'm').test(printed)
    })
  }

  #cast(text: string): string {
    return text.replace(MACHINE, number => this.roles[Number(number) - 1]!)
  }
}

function steady(line: string): string {
  return VARYING.reduce((text, [pattern, mark]) => text.replace(pattern, mark), line).trim()
}
