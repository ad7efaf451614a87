import { join } from 'node:path'
import t from 'tap'
import { silent } from '#lib/progress.ts'
import { readRecipes } from '../../deb/host/repository.ts'
import { root } from '../../place.ts'
import { type CliContext, commandHelp, parseCommandLine } from '../command.ts'
import { COMMANDS } from './commands.ts'
import { reportOutcomes } from './extension-machines.ts'

const command = COMMANDS.find(({ name }) => name === 'extension')!
const home = t.testdir()
process.env.ORLOP_HOME = home
const lines: string[] = []
const context: CliContext = {
  root,
  out: join(home, 'out'),
  print: line => void lines.push(line),
  progress: silent,
  signal: new AbortController().signal,
  interactive: false,
}
const run = async (line: string) => await command.run(parseCommandLine(command, line.split(' ')), context)

t.test('mistakes are named before anything is built', async t => {
  await t.rejects(run('install compse'), { hint: /^did you mean 'compose'\?/ })
  await t.rejects(run('install compose'), { message: 'no machine is running', hint: /npm start/ })
  await t.rejects(run('remove compose --machine x'), { message: 'there is no machine x' })
  await t.rejects(run('install a b --package htop'), { message: /--package takes one NAME/ })
  await t.rejects(run('build nfs tree'), { message: /build takes one NAME/ })
})

t.test('the help names every shipped extension', async t => {
  const shipped = ['cifs', 'compose', 'hardware', 'iscsi', 'nfs', 'qemu-agent', 'vmware']
  const recipes = await readRecipes(root)
  t.strictSame(
    shipped.filter(name => !recipes.has(name) || !commandHelp(command).includes(name)),
    [],
  )
})

t.test('machines that fail alike share one message, after the results of the others', async t => {
  const failed = { changed: [], unchanged: [], error: 'no room' }
  const outcomes = [
    { machine: 'a', ...failed },
    { machine: 'b', changed: ['x'], unchanged: ['y', 'z'] },
    { machine: 'c', ...failed },
  ]
  const words = { changed: 'installed', unchanged: 'already has' }
  t.throws(() => reportOutcomes(outcomes, words, parseCommandLine(command, ['install', 'x']), context), {
    message: 'a, c: no room',
  })
  t.strictSame(lines, ['b: installed x', 'b: already has y, z'])
})
