import type { TapFile } from 'tap'
import type { Part, Totals } from './outcome.ts'

type Parser = TapFile['parser']

/** The fields of a line of TAP that decide how it counts. */
interface Point {
  ok: boolean
  skip: boolean | string
  todo: boolean | string
  /** The line sums up a subtest. */
  closingTestPoint: boolean
}

/**
 * `Tally` counts the tests of a file while its TAP is read. A test counts once, however many assertions it makes. One
 * that holds other tests counts only if it fails by itself, and a file without `t.test` is one test.
 */
export class Tally {
  readonly totals: Totals = { passed: 0, failed: 0, skipped: 0 }
  readonly parts: Part[] = []

  constructor(parser: Parser) {
    this.#follow(parser, '')
  }

  #follow(parser: Parser, name: string): void {
    const { totals } = this
    let [hasChildren, hasPassed, hasFailed] = [false, false, false]
    let failedBeforeChild = 0
    parser.on('child', (child: Parser) => {
      hasChildren = true
      failedBeforeChild = totals.failed
      this.#follow(child, name === '' ? child.name : `${name} > ${child.name}`)
    })
    parser.on('assert', ({ ok, skip, todo, closingTestPoint }: Point) => {
      if (skip || todo) totals.skipped += 1
      else if (ok) hasPassed = true
      else if (!hasFailed && !(closingTestPoint && totals.failed > failedBeforeChild)) {
        hasFailed = true
        totals.failed += 1
      }
    })
    parser.on('complete', ({ ok, time }: { ok: boolean; time: number | null }) => {
      if (hasChildren) return
      if (ok && (hasPassed || name !== '')) totals.passed += 1
      if (name !== '') this.parts.push({ name, seconds: (time ?? 0) / 1000 })
    })
  }
}
