/** The update status that a machine reports. */
export interface UpdateStatus {
  /** Without `UPDATE_STATUS_`: `DOWNLOADING`, `UPDATED_NEED_REBOOT`. */
  operation: string
  /** From 0 to 1, of the operation. */
  progress: number
  version: string
}

/** Reads what `update_engine_client -update` prints: blocks of KEY=VALUE, in pieces of any length. */
export class StatusReader {
  status: UpdateStatus = { operation: 'IDLE', progress: 0, version: '0.0.0' }
  /** Lines that say something else. */
  readonly others: string[] = []
  #rest = ''

  /** Parses the next piece of output. Returns true when the status changed. */
  update(text: string): boolean {
    const before = JSON.stringify(this.status)
    const lines = (this.#rest + text).split('\n')
    this.#rest = lines.pop() ?? ''
    for (const line of lines) this.#read(line.trim())
    return JSON.stringify(this.status) !== before
  }

  #read(line: string): void {
    const [, key, value = ''] = /^([A-Z_]+)=(.*)$/.exec(line) ?? []
    if (key === 'CURRENT_OP') this.status.operation = value.replace(/^UPDATE_STATUS_/, '')
    else if (key === 'PROGRESS') this.status.progress = Math.min(1, Math.max(0, Number(value) || 0))
    else if (key === 'NEW_VERSION') this.status.version = value
    else if (key === undefined && line !== '') this.others.push(line)
  }
}

const WORDS: Readonly<Record<string, string>> = {
  CHECKING_FOR_UPDATE: 'checking the release',
  UPDATE_AVAILABLE: 'found the release',
  DOWNLOADING: 'writing to the other slot',
  VERIFYING: 'reading it back',
  FINALIZING: 'making it the next to start',
  UPDATED_NEED_REBOOT: 'installed',
  REPORTING_ERROR_EVENT: 'failed',
}

/** An operation in words. */
export function describeOperation(operation: string): string {
  return WORDS[operation] ?? operation.toLowerCase().replaceAll('_', ' ')
}
