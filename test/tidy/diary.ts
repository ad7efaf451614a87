// The manual describes the present. History belongs in commits, and what a release changed in docs/upgrading.md.

import type { Source } from './sources.ts'

const UPGRADING = 'docs/upgrading.md'
/** Only wordings that have no other use: "an older release" may be one of the reader's own. */
const DIARY: readonly (readonly [pattern: RegExp, what: string])[] = [
  [/\b(?:first|earlier|former)\s+(?:release|commit)s?\b/gi, `history; move it to ${UPGRADING}, or cut it`],
  [/\b(?:earlier|later|former)\s+runs?\b/gi, 'a past run; give the present figure'],
  [/\bgoals?\b/gi, 'a goal; it belongs in a bench'],
  [/\bissues?\s+#?\d+/gi, 'an issue; state the fact'],
  [/\b(?:commit|of|at|since)\s+`?(?=[a-f]*\d)(?=\d*[a-f])[\da-f]{7}\b/g, 'a commit; state the fact'],
]

/** `checkDiary` finds past runs, former releases, goals, issues and commits in the pages below docs/. */
export function checkDiary(sources: readonly Source[]): string[] {
  const problems: string[] = []
  for (const { path, text } of sources) {
    if (!/^docs\/.*\.md$/.test(path) || path === UPGRADING) continue
    for (const [pattern, what] of DIARY)
      for (const { index, 0: words } of text.matchAll(pattern)) {
        const line = text.slice(0, index).split('\n').length
        problems.push(`${path}:${line}: '${words.replaceAll(/\s+/g, ' ')}' names ${what}`)
      }
  }
  return problems
}
