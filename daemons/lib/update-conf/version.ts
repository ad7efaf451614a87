import { VERSION } from './keys.ts'

/** Below 0 when `a` comes before `b`, in the order of semantic versions: 1.5.0-beta.2, 1.5.0-beta.10, 1.5.0, 1.10.0. */
export function compareVersions(a: string, b: string): number {
  const [x, y] = [VERSION.exec(a), VERSION.exec(b)]
  if (x === null || y === null) throw new Error(`invalid version '${x === null ? a : b}'`)
  for (const part of [1, 2, 3]) {
    if (x[part] !== y[part]) return Number(x[part]) - Number(y[part])
  }
  if (x[4] === undefined || y[4] === undefined)
    return (x[4] === undefined ? 1 : 0) - (y[4] === undefined ? 1 : 0)
  return compareWords(x[4].split('.'), y[4].split('.'))
}

function compareWords(a: readonly string[], b: readonly string[]): number {
  for (const [index, word] of a.entries()) {
    const other = b[index]
    if (other === undefined) return 1
    if (word === other) continue
    const numbers = [word, other].map(text => /^\d+$/.test(text))
    if (numbers[0] && numbers[1]) return Number(word) - Number(other)
    if (numbers[0] !== numbers[1]) return numbers[0] ? -1 : 1
    return word < other ? -1 : 1
  }
  return a.length - b.length
}
