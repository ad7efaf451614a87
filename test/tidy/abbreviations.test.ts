// Each abbreviation of a command that a release accepted still means the same (docs/upgrading.md).

import { mkdtempDisposable } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import t from 'tap'
import { layReleased, RELEASES_WITH_EXPORTS, releasedIsMissing } from '../lib/released.ts'
import { ROOT } from './sources.ts'

/** Before this release, etcdctl and etcdutl took only whole names. */
const ETCDCTL_SINCE = RELEASES_WITH_EXPORTS.indexOf('9600a615')

const beginningsOf = (name: string) => [...name].map((_, at) => name.slice(0, at + 1))

/** `fleetctlWords` returns the command that each word means. The help of a word shows that, and needs no cluster. */
async function fleetctlWords(root: string): Promise<Map<string, string>> {
  const { COMMANDS, runProgram } = await import(join(root, 'daemons/fleetctl/program.ts'))
  const helpOf = async (word: string) => {
    let said = ''
    await runProgram(['help', word], { env: {}, out: text => (said += text), err: () => {} })
    return said
  }
  const meanings = new Map<string, string>()
  for (const { name } of COMMANDS)
    for (const word of beginningsOf(name))
      if ((await helpOf(word)) === (await helpOf(name))) meanings.set(`fleetctl ${word}`, name)
  return meanings
}

async function etcdctlWords(root: string): Promise<Map<string, string>> {
  const load = (path: string) => import(join(root, 'daemons/etcdctl', path))
  const [{ findCommand }, { spellOut }, { COMMANDS }] = await Promise.all(
    ['v3/tree.ts', 'choice.ts', 'host/program.ts'].map(load),
  )
  const programs = [(await load('v3/host/program.ts')).ETCDCTL, (await load('v3/host/utility.ts')).ETCDUTL]
  const meanings = new Map<string, string>()
  const walk = (program, above: string[], commands) => {
    for (const { name, commands: below = [] } of commands) {
      for (const line of beginningsOf(name).map(word => [...above, word])) {
        const { path, unknown } = findCommand(program.commands, program.globals, line)
        if (unknown !== undefined || path.length < line.length) continue
        meanings.set(`${program.name} ${line.join(' ')}`, path.at(-1).name)
        // Without ETCDCTL_API, a word must be unique among the commands of both APIs.
        const spelled = spellOut(line, COMMANDS, []).at(-1)
        if (program === programs[0] && spelled === name) meanings.set(`either API: ${line.join(' ')}`, name)
      }
      walk(program, [...above, name], below)
    }
  }
  for (const program of programs) walk(program, [], program.commands)
  return meanings
}

t.test('the abbreviations of each release', { skip: releasedIsMissing }, async t => {
  await using folder = await mkdtempDisposable(join(tmpdir(), 'orlop-released-'))
  const now = new Map([...(await fleetctlWords(ROOT)), ...(await etcdctlWords(ROOT))])
  for (const [at, commit] of RELEASES_WITH_EXPORTS.entries()) {
    const old = await layReleased(join(folder.path, commit), commit)
    const then = [...(await fleetctlWords(old)), ...(at < ETCDCTL_SINCE ? [] : await etcdctlWords(old))]
    t.ok(then.length > 50, `${commit} takes ${then.length} words`)
    const changed = then.flatMap(([line, name]) => (now.get(line) === name ? [] : `${line} was ${name}`))
    t.strictSame(changed, [], commit)
  }
})
