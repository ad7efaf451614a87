import { jsonIn } from '#lib/object.ts'
import { shellQuote } from '../vm/machine/arguments.ts'

/** `Script` is text for a server's POSIX shell. Its name stands in messages. */
export interface Script {
  name: string
  text: string
}

/** `Code` is shell text that `sh` has made, and so inserts as it is. */
export class Code {
  readonly text: string

  constructor(text: string) {
    this.text = text
  }
}

const FAILED = 'failed: '

type Part = string | number | Code | readonly (string | Code)[]

/** `sh` makes shell text in which every inserted value is quoted. A list of strings becomes words, one of code lines. */
export function sh(texts: TemplateStringsArray, ...parts: Part[]): Code {
  return new Code(texts.reduce((all, text, index) => all + textOf(parts[index - 1]!) + text))
}

function textOf(part: Part): string {
  if (part instanceof Code) return part.text
  if (typeof part !== 'object') return shellQuote(String(part))
  return part.map(textOf).join(part[0] instanceof Code ? '\n' : ' ')
}

/** `script` names code that ends at the first command that fails. */
export function script(name: string, code: Code): Script {
  return { name, text: `set -e\n${code.text}\n` }
}

/** `putFile` replaces a file whole, and returns when it is on the disk. */
export function putFile(path: string, content: string, mode: '644' | '600' = '644'): Code {
  const folder = path.slice(0, path.lastIndexOf('/'))
  const next = `${path}.new`
  return sh`mkdir -p ${folder}
(umask 077 && printf %s ${content} > ${next})
chmod ${mode} ${next}
sync ${next}
mv ${next} ${path}
sync ${folder}`
}

/**
 * `sectionsScript` runs commands that only read, in one round. A command that fails gives an empty section. The server
 * draws the line between sections at random, so that no file which a command prints can begin another one.
 */
export function sectionsScript(name: string, commands: Readonly<Record<string, string | Code>>): Script {
  const sections = Object.entries(commands).map(([key, command]) => {
    const code = typeof command === 'string' ? new Code(command) : command
    return sh`printf '\\n%s %s\\n' "$mark" ${key}
(\n${code}\n) 2> /dev/null < /dev/null
${new Code(`${statusName(key)}=$?`)}`
  })
  return {
    name,
    text: sh`read -r mark < /proc/sys/kernel/random/uuid\necho "$mark"\n${sections}\nexit 0\n`.text,
  }
}

/** `after` is a command of `sectionsScript` that runs only if an earlier section's has succeeded. */
export function after(key: string, command: string): string {
  return `[ "$${statusName(key)}" = 0 ] && ${command}`
}

/** `orWhy` is a command of `sectionsScript` whose failure must not read as an empty answer. `whyFailed` finds it. */
export function orWhy(command: string): string {
  return `${command} || echo "${FAILED}$({ ${command}; } 2>&1 > /dev/null | head -n 1)"`
}

/** `whyFailed` returns what a command of `orWhy` has said when it failed, and undefined if it has not. */
export function whyFailed(section: string | undefined): string | undefined {
  const last = linesOf(section).at(-1)
  return last?.startsWith(FAILED) ? last.slice(FAILED.length) : undefined
}

function statusName(key: string): string {
  return `status_${key.replace(/\W/g, '_')}`
}

/** `readSections` splits the output of `sectionsScript`. */
export function readSections(output: string): Record<string, string> {
  const [mark] = output.split('\n', 1)
  const entries = output
    .split(`\n${mark} `)
    .slice(1)
    .map(part => [part.slice(0, part.indexOf('\n')), part.slice(part.indexOf('\n') + 1)])
  return Object.fromEntries(entries)
}

/** `jsonOf` reads what a server has printed. It returns undefined for anything but a JSON object. */
export function jsonOf<T extends object>(text: string | undefined): Partial<T> | undefined {
  const value = jsonIn(text ?? '')
  return typeof value === 'object' && value !== null ? value : undefined
}

/** `linesOf` returns the lines of a section that are not empty. */
export function linesOf(text: string | undefined): string[] {
  return (text ?? '').split('\n').filter(line => line.trim() !== '')
}
