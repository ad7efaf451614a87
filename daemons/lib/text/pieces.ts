const BATCH = 4096

/** Builds a text of any number of pieces. An array of all of them, or `+=`, takes up to 32 bytes for each. */
export class Pieces {
  readonly #joined: string[] = []
  #batch: string[] = []

  /** Appends a piece. */
  add(piece: string): void {
    if (this.#batch.push(piece) < BATCH) return
    this.#joined.push(this.#batch.join(''))
    this.#batch = []
  }

  /** All pieces so far, joined. */
  text(): string {
    return [...this.#joined, this.#batch.join('')].join('')
  }
}

/**
 * Like `replaceAll`, for a text that may have millions of matches: V8's own takes about 100 bytes for each.
 *
 * @param pattern with the flag `g`
 * @param replacement taken literally
 */
export function replaceEach(
  text: string,
  pattern: RegExp,
  replacement: string | ((match: RegExpExecArray) => string),
): string {
  const pieces = new Pieces()
  let from = 0
  for (const match of text.matchAll(pattern)) {
    pieces.add(text.slice(from, match.index))
    pieces.add(typeof replacement === 'string' ? replacement : replacement(match))
    from = match.index + match[0].length
  }
  pieces.add(text.slice(from))
  return pieces.text()
}

/** Yields what `split('\n')` returns, without holding all lines at once. */
export function* linesOf(text: string): Generator<string> {
  let start = 0
  for (let end = text.indexOf('\n'); end !== -1; end = text.indexOf('\n', start)) {
    yield text.slice(start, end)
    start = end + 1
  }
  yield text.slice(start)
}

/** The line and column of an offset, both from 1. */
export function placeOf(text: string, offset: number): { line: number; column: number } {
  let line = 1
  let start = 0
  for (let end = text.indexOf('\n'); end !== -1 && end < offset; end = text.indexOf('\n', start)) {
    line++
    start = end + 1
  }
  return { line, column: offset - start + 1 }
}
