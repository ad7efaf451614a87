import { UserError } from '#lib/errors.ts'

/** A part of the system that an extension is useless without, and that a variant may lack: `program docker`, `module cifs`. */
export const NEED = /^(program|module) [A-Za-z0-9][\w.+-]{0,63}$/

/** Returns a shell command that succeeds on a machine that has what is needed. `NEED` leaves nothing to quote. */
export function probeOf(need: string): string {
  const [kind, name] = need.split(' ')
  return kind === 'module' ? `/usr/sbin/modprobe --dry-run --quiet ${name}` : `command -v ${name}`
}

/** Returns the error for a system, named as in its os-release, that lacks what an extension needs. */
export function unmetNeed(extension: string, need: string, system: string): UserError {
  return new UserError(
    `extension ${extension} needs the ${need}, which ${system} does not have`,
    'use the default image',
  )
}
