import { tableLines } from '#lib/text/table.ts'
import type { RebootLock } from '../core/lock.ts'

/** `describeStatus` returns the output of `locksmithctl status`: the original's, byte for byte, then our additions. */
export async function describeStatus(lock: RebootLock): Promise<string> {
  const { semaphore, max, holders } = await lock.read()
  const lines = [`Available: ${semaphore}`, `Max: ${max}`]
  if (holders !== null && holders.length > 0) {
    lines.push('', 'MACHINE ID', ...holders)
    const since = (await lock.since()).filter(({ machine }) => holders.includes(machine))
    const rows = since.map(({ at, machine }) => [at, machine])
    if (rows.length > 0) lines.push('', ...tableLines([['HELD SINCE', 'BY'], ...rows]))
  }
  const failures = await lock.failures()
  if (failures.length > 0) {
    const rows = failures.map(({ version, machine, at, reason, willRetry }) => [
      version,
      machine,
      at,
      `${willRetry ? '(it tries again) ' : ''}${oneLine(reason)}`,
    ])
    lines.push('', ...tableLines([['FAILED VERSION', 'ON MACHINE', 'AT', 'REASON'], ...rows]))
  }
  return `${lines.join('\n')}\n`
}

/** Log lines follow the first line of a reason. */
function oneLine(text: string): string {
  return text.trim().replaceAll(/\s+/g, gap => (gap.includes('\n') ? ' | ' : ' '))
}
