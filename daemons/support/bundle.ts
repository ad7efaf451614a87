import { OUTPUT_BYTES_MAX, type Part } from './parts.ts'
import { HIDDEN, redact, redactQuoted } from './redact.ts'

export interface Ran {
  stdout: string
  stderr: string
  /** Why the output may be incomplete; undefined after a success. */
  problem: string | undefined
  /** The command was ended from outside, perhaps in the middle of a line. */
  isCut: boolean
}

/** Runs a command within a deadline, and ends it when it has printed `bytesMax`. */
export type Runner = (command: readonly string[], bytesMax: number) => Promise<Ran>

/** `CONTENTS` tells the user what the bundle discloses, in its README and when it is written. */
export const CONTENTS = `The bundle holds IP and MAC addresses, firewall rules, system messages, and the names of hosts, accounts, units,
containers, images and files. It leaves out user data, keys, values of etcd, command lines, environments, and the
output of containers and of your own units. Read it before you send it.`

function readme(notes: readonly string[]): string {
  return `Orlop support bundle

${CONTENTS}

Each section of a file begins with ## and the command or files that it comes from. ${HIDDEN} marks removed text.
The journal files hold the messages of the kernel, of systemd and of the system's own services, in UTC.

Skipped or incomplete:
${notes.map(note => `  ${note}\n`).join('') || '  nothing\n'}`
}

async function gather(part: Part, run: Runner): Promise<{ lines: string[]; note: string | undefined }> {
  const { stdout, stderr, problem, isCut } = await run(part.command, part.bytesMax ?? OUTPUT_BYTES_MAX)
  const lines = stdout.split('\n')
  // Half of a line may have lost the mark by which its secret is recognized.
  if (isCut || lines.at(-1) === '') lines.pop()
  const [said = ''] = stderr.trim().split('\n', 1)
  const note = problem === undefined || said === '' ? problem : `${problem}: ${redactQuoted(said)}`
  try {
    return { lines: lines.length > 0 && part.take ? part.take(lines) : lines, note }
  } catch {
    // The error of a parser would quote the output.
    return { lines: [], note: note ?? 'skipped: unexpected output' }
  }
}

/** Runs the parts one after the other, and returns the bundle's files by name. `tell` gets each part that is incomplete. */
export async function collect(
  parts: readonly Part[],
  run: Runner,
  tell: (note: string) => void,
): Promise<Map<string, string>> {
  const files = new Map<string, string>()
  const notes: string[] = []
  for (const part of parts) {
    const title = part.title ?? part.command.join(' ')
    const state =
      part.unit === undefined ? undefined : await run(['systemctl', 'is-active', part.unit], OUTPUT_BYTES_MAX)
    const isIdle = state?.problem !== undefined
    const { lines, note } = isIdle
      ? { lines: [], note: `skipped: ${part.unit} is ${state.stdout.trim() || 'in an unknown state'}` }
      : await gather(part, run)
    if (note !== undefined) {
      notes.push(`${title}: ${redact(note)}`)
      if (!isIdle) tell(notes.at(-1)!)
    }
    const body = note === undefined ? lines : [`(${note})`, ...lines]
    const section = `## ${title}\n${body.map(redact).join('\n') || '(none)'}\n\n`
    files.set(part.file, (files.get(part.file) ?? '') + section)
  }
  return new Map([['README', readme(notes)], ...files])
}
