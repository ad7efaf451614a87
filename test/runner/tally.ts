import type { TapFile } from 'tap'
import type { Part, Totals } from './outcome.ts'

type Parser = TapFile['parser']

/** The fields of a line of TAP that decide how it counts. */
interface Point {
  name: string
  ok: boolean
  skip: boolean | string
  todo: boolean | string
  /** The line sums up a subtest. */
  closingTestPoint: boolean
}

interface Completion {
  ok: boolean
  count: number
  time: number | null
}

/**
 * `Tally` counts the tests of a file while its TAP is read. A test counts once, however many assertions it makes. One
 * that holds other tests counts only if it fails by itself, and a file without `t.test` is one test.
 */
export class Tally {
  readonly totals: Totals = { passed: 0, failed: 0, skipped: 0 }
  readonly parts: Part[] = []
  /** Each skipped test, with its reason. */
  readonly skips: string[] = []
  /** Tests that tap accepts although they prove nothing. They count as failed. */
  readonly refusals: string[] = []

  constructor(parser: Parser) {
    this.#follow(parser, '')
  }

  #follow(parser: Parser, name: string): void {
    const { totals } = this
    const below = (child: string): string => (name === '' ? child : `${name} > ${child}`)
    let [hasChildren, hasPassed, hasFailed, isSkipped] = [false, false, false, false]
    let failedBeforeChild = 0
    parser.on('child', (child: Parser) => {
      hasChildren = true
      failedBeforeChild = totals.failed
      this.#follow(child, below(child.name))
    })
    parser.on('plan', ({ end, comment }: { end: number; comment: string }) => {
      // tap itself writes "no tests found" for a file without any.
      isSkipped = end === 0 && comment !== '' && !comment.includes('no tests found')
      // A subtest's reason is repeated in the line that sums it up.
      if (isSkipped && name === '') this.#skip('the whole file', comment)
    })
    parser.on('assert', ({ ok, skip, todo, closingTestPoint, name: point }: Point) => {
      if (skip || todo) this.#skip(below(point), skip || todo)
      else if (ok) hasPassed = true
      else if (!hasFailed && !(closingTestPoint && totals.failed > failedBeforeChild)) {
        hasFailed = true
        totals.failed += 1
      }
    })
    parser.on('complete', ({ ok, count, time }: Completion) => {
      if (hasChildren) return
      if (ok && hasPassed) totals.passed += 1
      if (name === '') return
      if (ok && count === 0 && !isSkipped) this.#refuse(`${name}: has no assertion`)
      this.parts.push({ name, seconds: (time ?? 0) / 1000 })
    })
  }

  #skip(name: string, reason: boolean | string): void {
    if (typeof reason === 'string') {
      this.totals.skipped += 1
      this.skips.push(`${name}: ${reason}`)
    } else this.#refuse(`${name}: is skipped without a reason; write { skip: 'REASON' }`)
  }

  #refuse(problem: string): void {
    this.totals.failed += 1
    this.refusals.push(problem)
  }
}
