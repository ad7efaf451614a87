import type { Operation } from '../../linearizability/history.ts'
import type { KeyInput, KeyOutput } from '../../linearizability/key.ts'

/**
 * `countStaleReads` counts the reads of one key that returned an older node than an operation that had ended before they
 * began. It shares nothing with the search for an order, so it can prove that the search had something to find.
 */
export function countStaleReads(history: readonly Operation<KeyInput, KeyOutput>[]): number {
  const answered = history.flatMap(({ call, return: end, input, output }) =>
    output !== undefined && 'node' in output
      ? [{ call, end, kind: input.kind, index: output.node.index }]
      : [],
  )
  return answered.filter(
    read => read.kind === 'get' && answered.some(({ end, index }) => end < read.call && index > read.index),
  ).length
}
