import { shown } from '../source/shown.ts'
import type { Plan, Step } from './plan.ts'
import type { Finding } from './report.ts'

/** Matches an image or a folder where systemd-sysext or systemd-confext looks for extensions. */
const EXTENSION = /^\/(?:etc|var\/lib)\/extensions\/[^/]+|^\/var\/lib\/confexts\/[^/]+/

/** `checkSysexts` warns of each extension in systemd's own format that nothing in the plan merges. */
export function checkSysexts({ steps }: Plan): Finding[] {
  const findings = new Map<string, Finding>()
  for (const step of steps) {
    if (step.kind !== 'file' && step.kind !== 'directory' && step.kind !== 'link') continue
    // A link to /dev/null turns off one of Flatcar's own extensions, and asks for nothing here.
    if (step.kind === 'link' && step.target === '/dev/null') continue
    const path = EXTENSION.exec(step.path)?.[0]
    if (path === undefined || findings.has(path)) continue
    const unit = path.startsWith('/var/lib/confexts/') ? 'systemd-confext.service' : 'systemd-sysext.service'
    if (steps.some(other => startsUnit(other, unit))) continue
    const message = `${shown(path)} is not merged unless ${unit} is enabled, which checks no signature`
    findings.set(path, { severity: 'warning', message, ...step.origin })
  }
  return [...findings.values()]
}

function startsUnit(step: Step, unit: string): boolean {
  if (step.kind === 'unit') return step.name === unit && step.enable === true
  if (step.kind === 'link') return step.path.endsWith(`.wants/${unit}`)
  return (
    step.kind === 'command' && step.unit === unit && /^(start|restart|reload-or-restart)$/.test(step.verb)
  )
}
