// The question of a DNS message (RFC 1035, 4.1), with its EDNS options (RFC 6891).

export const HEADER_BYTES = 12
export const OPT = 41
/** An OPT record without options: the root's name, type, size, flags and length. */
export const OPT_BYTES = 11

const LABEL_BYTES_MAX = 63
const NAME_BYTES_MAX = 255

export interface Question {
  /** In lower case. A dot within a label becomes a blank, so that no label passes for two. */
  name: string
  type: number
  class: number
  /** The offset after the question. */
  end: number
  edns: { version: number; bytesMax: number } | undefined
}

/** `readQuestion` reads a message of at least a header. It gives undefined for all but one question and its options. */
export function readQuestion(message: Buffer): Question | undefined {
  const word = (at: number): number => message.readUInt16BE(at)
  const [questions, answers, authorities, additional] = [4, 6, 8, 10].map(word)
  if (questions !== 1 || answers !== 0 || authorities !== 0) return undefined
  const labels: string[] = []
  let at = HEADER_BYTES
  for (let length = message[at]; length !== 0; length = message[at]) {
    // A larger length is a pointer, and a question has nothing before it to point to.
    if (length === undefined || length > LABEL_BYTES_MAX) return undefined
    labels.push(message.toString('latin1', at + 1, at + 1 + length))
    at += 1 + length
    if (at - HEADER_BYTES >= NAME_BYTES_MAX) return undefined
  }
  const end = at + 5
  if (end > message.length) return undefined
  const name = labels.map(label => label.replaceAll('.', ' ').toLowerCase()).join('.')
  const question = { name, type: word(at + 1), class: word(at + 3), end }
  if (additional === 0) return end === message.length ? { ...question, edns: undefined } : undefined
  if (additional !== 1 || end + OPT_BYTES > message.length) return undefined
  if (message[end] !== 0 || word(end + 1) !== OPT) return undefined
  if (end + OPT_BYTES + word(end + 9) !== message.length) return undefined
  return { ...question, edns: { version: message[end + 6]!, bytesMax: word(end + 3) } }
}
