/** Numbers of character devices (Documentation/admin-guide/devices.txt of Linux). */
const CONSOLES = 4
const SERIAL_FIRST = 64
/** The PL011 ports of arm64 machines, whose minor numbers begin at `SERIAL_FIRST` too. */
const ARM_SERIAL = 204
const PTY_FIRST = 136
const PTY_LAST = 143
/** The index of the terminal among the fields after the process name, which may contain any character. */
const TTY_FIELD = 4

/**
 * The terminal that a process belongs to, such as `pts/0`; undefined for none.
 *
 * @param stat text of its /proc/PID/stat (proc_pid_stat(5))
 */
export function terminalOf(stat: string): string | undefined {
  const fields = stat.slice(stat.lastIndexOf(')') + 1).trim()
  const device = Number(fields.split(' ')[TTY_FIELD])
  const major = (device >>> 8) & 0xfff
  const minor = (device & 0xff) | ((device >>> 12) & 0xfff00)
  if (major >= PTY_FIRST && major <= PTY_LAST) return `pts/${(major - PTY_FIRST) * 256 + minor}`
  if (major === ARM_SERIAL && minor >= SERIAL_FIRST) return `ttyAMA${minor - SERIAL_FIRST}`
  if (major !== CONSOLES) return undefined
  return minor < SERIAL_FIRST ? `tty${minor}` : `ttyS${minor - SERIAL_FIRST}`
}
