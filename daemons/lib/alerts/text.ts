import { clockText } from '../troubles/words.ts'
import type { Notice } from './shapes.ts'

/** These are the names of programs, which stay in lower case at the start of a sentence, and a service with its machine. */
const NAME_FIRST = /^(fleet|etcd|appd|meshd|restic)\b|^\S+( on \S+)?:/

/** `noticeLine` words a trouble for a message or a terminal. Only an absence needs its time to be understood. */
export function noticeLine({ key, what, why, since, command }: Notice, now: number): string {
  const head = key.startsWith('away ')
    ? `${what.replace(' is ', ' has been ')} since ${clockText(since, now)} UTC`
    : what
  const sentence = NAME_FIRST.test(why)
    ? why
    : why.replace(/^[a-z]+(?= )/, word => word[0]!.toUpperCase() + word.slice(1))
  return `${head}${sentence && `. ${sentence}`}${command === undefined ? '' : `: ${command}`}`
}
