// Exported functions and classes of a release stay at their paths (docs/upgrading.md).

import { execFile } from 'node:child_process'
import { promisify } from 'node:util'
import t from 'tap'
import { releasedIsMissing } from '../lib/released.ts'
import { listSources, ROOT } from './sources.ts'

const RELEASES = ['6acda97', '7c77519a']
const DECLARED = /^export (?:async )?(?:abstract )?(?:function\*?|class) (\w+)/

/** `lost` takes the lines `path:export …` of a release, and returns what the sources do not export any more. */
function lost(lines, sources) {
  const texts = new Map(sources.map(({ path, text }) => [path, text]))
  return lines.flatMap(line => {
    const [, path, rest] = /^([^:]+):(.*)/.exec(line)
    const name = DECLARED.exec(rest)?.[1]
    const exported = new RegExp(`^export (?:[a-z* ]+ |\\{[^}]*\\b)${name}\\b(?! as)`, 'm')
    return name === undefined || exported.test(texts.get(path) ?? '') ? [] : [`${path}: ${name}`]
  })
}

t.test('an export may become a re-export, and may not go', async t => {
  const then = ['a.ts:export function f() {', 'a.ts:export class G {', 'b.ts:export async function h() {']
  const text = "export {\n  e as f,\n  G as H,\n} from './c.ts'\nfunction h() {}"
  t.strictSame(lost(then, [{ path: 'a.ts', text }]), ['a.ts: G', 'b.ts: h'])
})

t.test('the exports of each release are still there', { skip: releasedIsMissing }, async t => {
  const sources = await listSources()
  for (const commit of RELEASES) {
    const words = ['grep', '^export ', commit, '--', '*.ts', ':!test/', ':!*.test.ts']
    const { stdout } = await promisify(execFile)('git', words, { cwd: ROOT, maxBuffer: 1 << 24 })
    const lines = stdout.trimEnd().replaceAll(`${commit}:`, '').split('\n')
    t.ok(lines.length > 1000, `${commit} has ${lines.length} exports`)
    t.strictSame(lost(lines, sources), [], commit)
  }
})
