/** No name is longer. The bound keeps a stranger's long key from costing its length times that of each name. */
const LENGTH_MAX = 128

/**
 * The known word that was probably meant, for "did you mean"; undefined when none is near. Letter case and the marks
 * between parts do not count, and a third of the letters may be wrong.
 */
export function nearest(word: string, known: Iterable<string>): string | undefined {
  if (word.length > LENGTH_MAX) return undefined
  const letters = lettersOf(word)
  let best: string | undefined
  let least = Math.max(1, Math.floor(word.length / 3)) + 1
  for (const candidate of known) {
    const other = lettersOf(candidate)
    if (Math.abs(other.length - letters.length) >= least) continue
    const distance = editDistance(letters, other)
    if (distance >= least) continue
    best = candidate
    least = distance
  }
  return best
}

function lettersOf(word: string): string {
  return word.replaceAll(/[-_ ]/g, '').toLowerCase()
}

/** Counts letters that are changed, put in or left out. Two neighbours that are swapped count once. */
function editDistance(a: string, b: string): number {
  let older: number[] = []
  let row = Array.from({ length: b.length + 1 }, (_, index) => index)
  for (let i = 1; i <= a.length; i++) {
    const next = [i]
    for (let j = 1; j <= b.length; j++) {
      const changed = row[j - 1]! + (a[i - 1] === b[j - 1] ? 0 : 1)
      const isSwap = i > 1 && j > 1 && a[i - 1] === b[j - 2] && a[i - 2] === b[j - 1]
      next.push(Math.min(changed, row[j]! + 1, next[j - 1]! + 1, isSwap ? older[j - 2]! + 1 : changed))
    }
    older = row
    row = next
  }
  return row[b.length]!
}
