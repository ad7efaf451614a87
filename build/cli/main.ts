// The program `orlop`. The verbs of apps are typed all day, so they load none of the code that builds and boots.

import { splitChoice, VERBS } from './verbs.ts'

const { choice, rest } = splitChoice(process.argv.slice(2))
const [name = '', topic = ''] = rest

if (VERBS.includes(name) || (['help', '--help', '-h'].includes(name) && VERBS.includes(topic))) {
  const { runFleetctl } = await import('./host/verbs.ts')
  process.exit(await runFleetctl('verb', [...choice, ...rest]))
}
await (await import('./host/program.ts')).runProgram(choice, rest)
