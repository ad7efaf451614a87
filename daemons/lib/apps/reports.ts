// The report of each appd about its containers: docs/protocols/apps-rollout.md, "Keys".

const FORMAT = 1

/** `ContainerReport` holds what Docker knows of an instance, and fleet does not. */
export interface ContainerReport {
  /** The ID of the container that runs; `''` if none does. */
  container: string
  /** Set when a container without a health check gets its names, some seconds before its unit is active. */
  isServing?: true
  /** The last output of its check, while Docker calls it unhealthy. */
  unhealthy?: string
  /** The line of a starting container whose port is closed. */
  closed?: string
  /** A new version is held back for this, and `closed` has its text. With `failedAfterMs` its time is up. */
  badAnswer?: BadAnswer & { failedAfterMs?: number }
  memoryBytes?: number
  /** How often it has started again after an `Exit`. */
  restarts: number
  lastExit?: Exit
}

/** `BadAnswer` is for people. Alerts take only its `text`, since the `words` are the container's. */
export interface BadAnswer {
  /** Such as `http://blog.test answers 500`. */
  text: string
  /** The page's heading or first words; `''` if it has none. */
  words: string
}

/** `Exit` is an end that nobody asked for, or the stop of an unhealthy container. */
export interface Exit {
  /** In milliseconds since 1970. */
  at: number
  status: number
  cause?: 'memory' | 'unhealthy'
}

/** By unit. */
export type MachineReport = ReadonlyMap<string, ContainerReport>

/** `encodeReport` returns the value of a machine's key. */
export function encodeReport(report: MachineReport): string {
  return JSON.stringify({ format: FORMAT, units: Object.fromEntries([...report].sort()) })
}

/** `decodeReport` returns undefined for a value that is damaged, or of a newer release. */
export function decodeReport(text: string): MachineReport | undefined {
  try {
    const { format, units } = JSON.parse(text)
    const entries = Object.entries<ContainerReport>(units)
    return format === FORMAT && entries.every(([, one]) => isValid(one)) ? new Map(entries) : undefined
  } catch {
    return undefined
  }
}

function isValid({
  container,
  unhealthy = '',
  closed = '',
  badAnswer = { text: '', words: '' },
  memoryBytes = 0,
  restarts,
  lastExit,
}: ContainerReport): boolean {
  const numbers = [memoryBytes, restarts, ...(lastExit === undefined ? [] : [lastExit.at, lastExit.status])]
  return (
    [container, unhealthy, closed, badAnswer.text, badAnswer.words].every(text => typeof text === 'string') &&
    numbers.every(Number.isSafeInteger)
  )
}

/** `badAnswerLine` joins both parts. */
export function badAnswerLine({ text, words }: BadAnswer): string {
  return words === '' ? text : `${text}: ${words}`
}

/** `exitText` says how a container ended, after `it`. */
export function exitText({ status, cause }: Exit): string {
  if (cause === 'unhealthy') return 'was restarted, because it was unhealthy'
  return cause === 'memory'
    ? `ran out of memory, and was killed (status ${status})`
    : `exited with status ${status}`
}
