/** `Log` takes the daemon's log lines. They have no timestamp, because the journal adds one. */
export interface Log {
  debug(line: string): void
  info(line: string): void
  warn(line: string): void
  error(line: string): void
}

export const SILENT: Log = { debug() {}, info() {}, warn() {}, error() {} }
