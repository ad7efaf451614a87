// Many checks of a build keep Orlop's own files in step with Debian's packages. A developer can mend what they find.
// The user of a builder cannot, and no fix would arrive meanwhile, so there they warn if the image still works.

import { UserError } from '#lib/errors.ts'
import { type Report, WHY_LENGTH_MAX } from '#lib/fixes/report.ts'
import { printable } from '#lib/printable.ts'

/** There is one warning for each topic, which bounds their number. */
const TOPICS = {
  files: [
    "Debian's packages have other files than Orlop expects",
    'The image works. Correct a file of yours if one is named; otherwise a newer Orlop ends this warning.',
  ],
  accounts: [
    'A package has a new system account',
    'Its number stays the same, and a newer Orlop ends this warning.',
  ],
  firmware: [
    'A driver may lack firmware',
    'If a machine has such a device, check that it works. A newer Orlop may bring the file.',
  ],
  kernel: [
    "Debian's kernel has lost a driver or a feature",
    'If you use it, run `orlop cluster update --back`. A newer Orlop may bring its successor.',
  ],
  size: [
    'The system nearly fills its partition',
    'Once it does not fit, no fix arrives. Upgrade Orlop, or take a smaller variant.',
  ],
} as const

export type Topic = keyof typeof TOPICS

/** `Tolerate` takes one finding. A check that is given none is strict. */
export type Tolerate = (topic: Topic, finding: string) => void

/** `warnOrThrow` ends a strict build with the finding and a hint for its developer. */
export function warnOrThrow(
  tolerate: Tolerate | undefined,
  topic: Topic,
  finding: string,
  hint?: string,
): void {
  if (tolerate === undefined) throw new UserError(finding, hint)
  tolerate(topic, finding)
}

/** `placed` names the place of a rule only if the user of an installed Orlop may have written it. */
export function placed(place: string, finding: string): string {
  return /^image\/(variants|extensions)\//.test(place) ? `${place}: ${finding}` : finding
}

/** `Findings` collects what a build tolerates. A release checks the same files for its image and its extensions. */
export class Findings {
  readonly #found = new Map<Topic, Set<string>>()

  readonly tolerate: Tolerate = (topic, finding) => {
    this.#found.getOrInsert(topic, new Set()).add(printable(finding))
  }

  /** Each fits into the builder's report, with its whole hint. */
  warnings(): Report['warnings'] {
    return [...this.#found].map(([topic, findings]) => {
      const [what, hint] = TOPICS[topic]
      const all = [...findings].join('; ')
      const cut = `… (${findings.size} in all)`
      const room = WHY_LENGTH_MAX - `. ${hint}`.length
      const shown = all.length <= room ? all : all.slice(0, room - cut.length).toWellFormed() + cut
      return { key: `build-${topic}`, what, why: `${shown}. ${hint}` }
    })
  }
}
