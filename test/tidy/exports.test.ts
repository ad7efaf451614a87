// Exported functions, classes and constants of a release stay at their paths (docs/upgrading.md).

import { execFile } from 'node:child_process'
import { promisify } from 'node:util'
import t from 'tap'
import { RELEASES_WITH_EXPORTS, releasedIsMissing } from '../lib/released.ts'
import { listSources, ROOT, type Source } from './sources.ts'

const DECLARED = /^export (?:async |abstract )?(?:function\*?|class|const|let) (\w+)/gm
const LISTED = /^export (?:const )?\{([^}]*)\}/gm

/** `exportsOf` names what a file exports at run time, which leaves out types. */
function exportsOf(text: string): string[] {
  const declared = [...text.matchAll(DECLARED)].map(([, name]) => name!)
  const listed = [...text.matchAll(LISTED)].flatMap(([, list]) => list!.split(',').map(item => item.trim()))
  const values = listed.filter(item => item !== '' && !item.startsWith('type '))
  return [...declared, ...values.map(item => item.split(' ').at(-1)!)]
}

function lost(released: readonly Source[], sources: readonly Source[]): string[] {
  const texts = new Map(sources.map(({ path, text }) => [path, text]))
  return released.flatMap(({ path, text }) => {
    const kept = new Set(exportsOf(texts.get(path) ?? ''))
    return exportsOf(text).flatMap(name => (kept.has(name) ? [] : [`${path}: ${name}`]))
  })
}

/** `exportLinesOf` reads the lines of a commit's files that begin an export, or may belong to a list of exports. */
async function exportLinesOf(commit: string): Promise<Source[]> {
  const lines = '^export |^  (type )?[A-Za-z0-9_]+( as [A-Za-z0-9_]+)?,$|^\\}'
  const words = ['grep', '-E', lines, commit, '--', '*.ts', ':!test/', ':!*.test.ts']
  const { stdout } = await promisify(execFile)('git', words, { cwd: ROOT, maxBuffer: 1 << 24 })
  const texts = new Map<string, string>()
  for (const [, path, line] of stdout.matchAll(/^\w+:([^:]+):(.*\n)/gm))
    texts.set(path!, (texts.get(path!) ?? '') + line)
  return [...texts].map(([path, text]) => ({ path, text }))
}

t.test('an export may become a re-export, and may not go', async t => {
  const then = [
    {
      path: 'a.ts',
      text: 'export function f() {}\nexport class G {}\nexport const I = 1\nexport const J = 1',
    },
    { path: 'b.ts', text: "export async function h() {}\nexport { k, type L } from './c.ts'" },
  ]
  const text = "export {\n  e as f,\n  G as H,\n  J,\n} from './c.ts'\nconst I = 1\nfunction h() {}"
  t.strictSame(lost(then, [{ path: 'a.ts', text }]), ['a.ts: G', 'a.ts: I', 'b.ts: h', 'b.ts: k'])
})

t.test('the exports of each release are still there', { skip: releasedIsMissing }, async t => {
  const sources = await listSources()
  for (const commit of RELEASES_WITH_EXPORTS) {
    const released = await exportLinesOf(commit)
    const count = released.flatMap(({ text }) => exportsOf(text)).length
    t.ok(count > 1000, `${commit} has ${count} exports`)
    t.strictSame(lost(released, sources), [], commit)
  }
})
