// The part of a plan about the flags that an app remembers.

import { nearest } from '../../text/nearest.ts'
import { routeKey } from '../ingress/spelling.ts'
import type { ChoiceChanges } from '../project.ts'
import type { Choices } from '../revision.ts'
import { Report } from '../translate/report.ts'

const NAMES_SHOWN_MAX = 8

/** `missingChoices` refuses to take back what the app does not have: after a typing error a route would stay public. */
export function missingChoices(old: Choices, changes: ChoiceChanges): string[] {
  const report = new Report()
  const check = (
    flag: string,
    had: object = {},
    asked: object = {},
    keyOf = (name: string) => name,
  ): void => {
    const known = Object.keys(had).map(keyOf)
    for (const [name, value] of Object.entries(asked)) {
      if (value !== '' || known.includes(keyOf(name))) continue
      report.refuse(`${flag} ${name}=`, `the app has no such ${flag} to remove`, wayOut(keyOf(name), known))
    }
  }
  check('--route', old.routes, changes.routes, routeKey)
  check('--certificate', old.certificates, changes.certificates ?? {}, routeKey)
  check('--scale', old.scale, changes.scale)
  return report.refusals
}

function wayOut(name: string, known: readonly string[]): string {
  const meant = nearest(name, known)
  if (meant !== undefined) return `Did you mean ${meant}?`
  if (known.length === 0) return 'Leave the flag out'
  const more = known.length > NAMES_SHOWN_MAX ? ', …' : ''
  return `Name one of ${known.slice(0, NAMES_SHOWN_MAX).join(', ')}${more}`
}
