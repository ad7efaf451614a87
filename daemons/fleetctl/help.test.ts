import t from 'tap'
import { commandHelp, programHelp } from './help.ts'
import { COMMANDS } from './program.ts'

t.test('each command, also each new one, has a group, an example, and says what it deletes', async t => {
  const overview = programHelp(COMMANDS)
  t.strictSame(overview.match(/^[A-Z]+(?= \(.*\):$)/gm), ['APPS', 'DATA', 'MACHINES', 'UNITS', 'OTHER'])
  t.match(overview, /^APPS .*\n\tdeploy /m)
  for (const command of COMMANDS.filter(({ hidden }) => !hidden)) {
    const { name } = command
    const page = commandHelp(command)
    t.match(overview, new RegExp(`^\t${name} `, 'm'), `${name} is in GROUPS of daemons/fleetctl/topics.ts`)
    t.match(page, /^DELETES:\n\t\S/m, `${name} is in DELETES of daemons/fleetctl/topics.ts`)
    t.match(command.description, new RegExp(`^fleetctl ${name}\\b`, 'm'), `${name} has an example`)
  }
})
