import { readFileSync } from 'node:fs'

const DIGITS = 8

/** `thisMachine` names this machine for `fleetctl ssh`, in a message that is read on another computer. */
export function thisMachine(): string {
  try {
    return readFileSync('/etc/machine-id', 'utf8').slice(0, DIGITS).trim() || 'MACHINE'
  } catch {
    return 'MACHINE'
  }
}
