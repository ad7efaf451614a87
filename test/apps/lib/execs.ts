import type { Answer } from './images.ts'

/** `answerExec` plays a command in a container. It prints its words, and ends with the number among them, or never with `hang`. */
export function answerExec(call: string, words: string[]): Answer {
  const Running = words.includes('hang')
  if (call === 'GET json')
    return [200, { Running, ExitCode: Running ? null : Number(words.find(Number) ?? 0) }]
  const frames = words.flatMap((word, at) => {
    const text = Buffer.from(at === 0 ? word : ` ${word}`)
    return [Buffer.from([1, 0, 0, 0, 0, 0, text.length >> 8, text.length & 255]), text]
  })
  return [200, Buffer.concat(frames)]
}
