const begun = performance.now()

/** `tell` prints a progress line with the elapsed time. */
export function tell(line: string): void {
  const seconds = Math.round((performance.now() - begun) / 1000)
  process.stdout.write(
    `${String(Math.floor(seconds / 60)).padStart(3)}:${String(seconds % 60).padStart(2, '0')}  ${line}\n`,
  )
}
