/** `Measured` holds the outcome of a load. */
export interface Measured {
  /** The time that each successful write took. */
  seconds: number[]
  elapsedSeconds: number
  /** The number of failed writes by their error. */
  errors: Map<string, number>
}

const THROUGHPUT_SHARE_MIN = 0.9
const SLOWEST_SECONDS_MAX = 0.5
const DEVIATION_SECONDS_MAX = 0.1

/** `errorLines` names the errors of a load. It returns no line if there were none. */
export function errorLines({ errors }: Measured): string[] {
  const lines = [...errors].map(([error, count]) => `FAIL: ERROR(${error}) -> ${count}`)
  return lines.length === 0 ? [] : ['FAIL: too many errors', ...lines]
}

/** `judge` gives the lines of `check perf`, by the original's limits. The last one is PASS or FAIL. */
export function judge(measured: Measured, writesPerSecond: number): string[] {
  const { seconds, elapsedSeconds } = measured
  const meanOf = (list: number[]): number =>
    list.reduce((sum, one) => sum + one, 0) / Math.max(1, list.length)
  const mean = meanOf(seconds)
  const deviation = Math.sqrt(meanOf(seconds.map(one => (one - mean) ** 2)))
  const slowest = seconds.reduce((most, one) => Math.max(most, one), 0)
  const rate = Math.round(seconds.length / elapsedSeconds)
  const lines = [
    ...errorLines(measured),
    rate > writesPerSecond * THROUGHPUT_SHARE_MIN
      ? `PASS: Throughput is ${rate} writes/s`
      : `FAIL: Throughput too low: ${rate} writes/s`,
    slowest <= SLOWEST_SECONDS_MAX
      ? `PASS: Slowest request took ${slowest.toFixed(6)}s`
      : `Slowest request took too long: ${slowest.toFixed(6)}s`,
    deviation <= DEVIATION_SECONDS_MAX
      ? `PASS: Stddev is ${deviation.toFixed(6)}s`
      : `Stddev too high: ${deviation.toFixed(6)}s`,
  ]
  return [...lines, lines.every(line => line.startsWith('PASS')) ? 'PASS' : 'FAIL']
}
