import { counted } from '#lib/text/words.ts'
import type { Outcome } from './copy.ts'
import { OUR_HIDDEN } from './hidden.ts'
import type { Plan } from './plan.ts'

/** `notesOn` lists the things that a copy did not take along. */
export function notesOn({ from, to }: Plan, { keys, leftOut, expired, renewed = 0 }: Outcome): string[] {
  const hidden = `${OUR_HIDDEN.join(', ')} and the _config and _state of discovery tokens`
  return [
    keys === 0 &&
      `The source has no keys there in v${from}. --from-api ${from === 2 ? 3 : 2} reads its other API.`,
    leftOut > 0 && `Left out ${counted(leftOut, 'key')} of fleet with a TTL, which its machines recreate.`,
    expired > 0 && `${counted(expired, 'key')} expired meanwhile.`,
    from === 2 && `v2 lists no names that begin with _. The copy knows ${hidden}; copy others by --prefix.`,
    `${from === 2 && to === 2 ? 'Indexes' : 'Revisions'}, users, roles and passwords are not copied.`,
    renewed > 0 &&
      `The source renewed ${counted(renewed, 'key')} meanwhile. The destination has the older, shorter TTL; renew it there.`,
  ].filter(note => note !== false)
}

/** `summaryOf` returns the first line of a copy's output. */
export function summaryOf({ from, to }: Plan, { keys, leases, revision }: Outcome): string {
  const things = counted(keys, 'key') + (leases > 0 ? ` and ${counted(leases, 'lease')}` : '')
  return `Copied ${things} from v${from} (${from === 2 ? 'index' : 'revision'} ${revision}) to v${to}. Both sides are equal.`
}

/** `commandLine` writes words so that a shell reads them back. */
export function commandLine(words: readonly string[]): string {
  return words
    .map(word => (/^[\w/.,:=@-]+$/.test(word) ? word : `'${word.replaceAll("'", `'\\''`)}'`))
    .join(' ')
}
