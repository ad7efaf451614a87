import { ARCHS, type Arch, DEFAULT_ARCH, parseArch } from '#lib/architecture.ts'
import type { Arguments } from '../command.ts'

export const ARCH_FLAG = {
  type: 'string',
  value: 'NAME',
  help: `the machines' architecture, ${ARCHS.join(' or ')} (default: ${DEFAULT_ARCH})`,
} as const

/** The architecture that `--arch` names, by any of its names. @throws UserError that lists them */
export function archOption(parsed: Arguments): Arch | undefined {
  const name = parsed.has('arch') ? parsed.text('arch') : undefined
  return name === undefined ? undefined : parseArch(name, '--arch')
}
