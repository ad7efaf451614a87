// Every command, also each new one, has a group, a page with an example, and says what it deletes.

import t from 'tap'
import { commandHelp, parseCommandLine } from '../command.ts'
import { ACTION_PAGES, DELETES } from '../help-texts.ts'
import { VERBS } from '../verbs.ts'
import { COMMANDS } from './commands.ts'
import { help, pageOf } from './help.ts'

const find = (name: string) => COMMANDS.find(command => command.name === name)!
const ask = (line: string) => help(line.split(' ').filter(Boolean), find, 'orlop')
const flagsOn = (page: string) =>
  [...page.matchAll(/^ {2}(?:-\w, | {4})--([\w-]+)/gm)].map(([, name]) => name)

/** The operand of `completion` is a shell, which needs no page of its own. */
const TITLES = COMMANDS.flatMap(({ name, actions }) =>
  actions === undefined || name === 'completion'
    ? [name]
    : [...(ACTION_PAGES[name]?.[''] ? [name] : []), ...actions.map(action => `${name} ${action}`)],
)

t.test('each command and action of orlop has its page', async t => {
  for (const title of TITLES) {
    const [name, action] = title.split(' ')
    if (action !== undefined && !t.ok(ACTION_PAGES[name]?.[action], `${title} is in ACTION_PAGES`)) continue
    const page = ask(title)
    t.match(page, new RegExp(`^orlop ${title}: \\w.*\n\nusage: orlop ${title}\\b`))
    t.match(page, /^deletes:\n {2}\S/m, `${title} is in DELETES of build/cli/help-texts.ts`)
    t.match(page, new RegExp(`^examples:\n[^]*orlop -- ${title}\\b`, 'm'), `${title} has an example`)
    t.equal(pageOf(find(name), [...title.split(' ').slice(1), '--help']), page)
  }
  t.strictSame(
    Object.keys(DELETES).filter(title => !TITLES.includes(title)),
    [],
  )
})

t.test('the page of an action has only its own flags, and each flag is on some page', async t => {
  for (const [name, pages] of Object.entries(ACTION_PAGES)) {
    const command = find(name)
    const shown = Object.keys(pages).flatMap(action => flagsOn(commandHelp(command, action)))
    t.strictSame(new Set(shown), new Set([...Object.keys(command.flags), 'help', 'quiet']), name)
    for (const action of command.actions) t.match(ask(name), new RegExp(`^  ${action} +\\w`, 'm'))
  }
  const remove = ask('cluster remove')
  t.strictSame(flagsOn(remove), [
    'cluster',
    'dry-run',
    'yes',
    'lose-data',
    'passphrase-file',
    'help',
    'quiet',
  ])
  t.match(remove, /^deletes:\n {2}ALL DATA OF THE MACHINE/m)
  t.match(remove, /--dry-run +show the plan/)
  t.notMatch(remove, 'cluster create')
  t.strictSame(flagsOn(ask('network heal')), ['dry-run', 'yes', 'help', 'quiet'])
})

t.test('help finds the action, or names the nearest', async t => {
  const cluster = find('cluster')
  t.equal(pageOf(cluster, ['--cluster', 'add', 'remove', 'core-01', '-h']), ask('cluster remove'))
  t.equal(pageOf(cluster, ['--help', 'ssh']), ask('cluster ssh'))
  t.equal(pageOf(cluster, ['nonsense', '--help']), ask('cluster'))
  t.throws(() => ask('cluster remov'), { hint: "did you mean 'remove'?" })
  t.throws(() => ask('build up'), { message: 'help: name one command' })
  t.throws(() => parseCommandLine(cluster, ['remove', '-Z']), { hint: 'see orlop cluster remove --help' })
})

t.test('the overview of orlop has every command in a group', async t => {
  const overview = ask('')
  for (const name of [...VERBS, ...COMMANDS.map(command => command.name)])
    t.match(
      overview,
      new RegExp(`^  ${name} `, 'm'),
      `${name} is in GROUPS of help-texts.ts, or of fleetctl's topics.ts`,
    )
  t.strictSame(overview.match(/^[a-z ]+(?= \(.*\):$)/gm), [
    'apps',
    'data',
    'machines',
    'servers',
    'virtual machines',
    'images',
    'releases',
    'other',
  ])
})
