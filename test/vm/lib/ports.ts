import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import type { Test } from 'tap'
import { ROOT } from './image.ts'

/** The command whose output the functions below read. */
export const SOCKETS = "ss -Hltun | awk '{print $1, $5}'"

/** `openPorts` returns the ports that are open beyond the loopback, such as `22/tcp`. */
export function openPorts(sockets: string): string[] {
  const ports = sockets
    .trim()
    .split(/\r?\n/)
    .filter(line => !/ (127\.\d+\.\d+\.\d+|\[::1\])(%\w+)?:\d+$/.test(line))
    .map(line => line.replace(/^(\w+) .*:(\d+)$/, '$2/$1'))
  return [...new Set(ports)].sort()
}

/** `checkPorts` asserts that docs/security.md has each open port in a row whose opener matches `by`. */
export function checkPorts(t: Test, sockets: string, by: RegExp, expected: readonly string[]): void {
  const page = readFileSync(join(ROOT, 'docs/security.md'), 'utf8')
  const rows = [...page.matchAll(/^\| ([^|]*\d+\/(?:tcp|udp)[^|]*) \| ([^|]*) \|/gm)]
  const documented = rows
    .filter(([, , opener]) => by.test(opener!))
    .flatMap(([, ports]) => ports!.split(', '))
  const open = openPorts(sockets)
  t.strictSame(
    open.filter(port => !documented.includes(port)),
    [],
    `open, and not in docs/security.md: ${open}`,
  )
  for (const port of expected) t.ok(open.includes(port), `${port} is open`)
}
