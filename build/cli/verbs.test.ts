import { readFileSync } from 'node:fs'
import t from 'tap'
import { COMMANDS as FLEETCTL } from '../../daemons/fleetctl/program.ts'
import { COMMANDS } from './host/commands.ts'
import { advise, splitChoice, VERBS } from './verbs.ts'

const NAMES = FLEETCTL.map(({ name }) => name)

t.test('no verb hides a command of orlop, and the launcher knows which commands build', async t => {
  const own = COMMANDS.map(({ name }) => name)
  t.strictSame(
    VERBS.filter(name => own.includes(name) || !NAMES.includes(name)),
    [],
  )
  const [, building] = /BUILDING =\s+`([^`]+)`/.exec(readFileSync(`${import.meta.dirname}/orlop.mjs`, 'utf8'))
  t.strictSame(
    own.filter(name => !building.split(/\s+/).includes(name)),
    ['cluster', 'validate', 'keys', 'completion', 'version'],
  )
})

t.test('the flags that choose a cluster may come first', async t => {
  t.strictSame(splitChoice(['--', '--cluster', 'apps', 'logs', '--local']), {
    choice: ['--cluster', 'apps'],
    rest: ['logs', '--local'],
  })
  t.strictSame(splitChoice(['--cluster=a', '--local']), { choice: ['--cluster=a', '--local'], rest: [] })
  t.strictSame(splitChoice(['--help']), { choice: [], rest: ['--help'] })
})

t.test('advice reaches the cluster that gave it', async t => {
  const message = [
    'Its last backup is of 14:15: fleetctl restore reader.',
    'see `fleetctl list-units`, or run "fleetctl help deploy"',
    'run `orlop cluster update`, orlop cluster fleetctl move shop core-01 or orlop apps',
  ].join('\n')
  const as = (orlop, kind, ...flags) => advise({ orlop, kind, flags }, NAMES, message).split('\n')
  t.strictSame(as('orlop', 'folder'), [
    'Its last backup is of 14:15: orlop restore reader.',
    'see `orlop cluster fleetctl list-units`, or run "orlop help deploy"',
    'run `orlop cluster update`, orlop move shop core-01 or orlop apps',
  ])
  t.strictSame(as('orlop', 'folder', '--cluster', 'my $& stage'), [
    "Its last backup is of 14:15: orlop --cluster 'my $& stage' restore reader.",
    `see \`orlop --cluster 'my $& stage' cluster fleetctl list-units\`, or run "orlop help deploy"`,
    "run `orlop --cluster 'my $& stage' cluster update`, orlop --cluster 'my $& stage' move shop core-01 or orlop --cluster 'my $& stage' apps",
  ])
  t.strictSame(as('npx orlop', 'local', '--local').slice(0, 2), [
    'Its last backup is of 14:15: npx orlop --local restore reader.',
    'see `npx orlop fleetctl list-units`, or run "npx orlop help deploy"',
  ])
  t.strictSame(as(undefined, 'folder', '--cluster', 'stage').slice(0, 2), [
    'Its last backup is of 14:15: fleetctl --cluster stage restore reader.',
    'see `fleetctl --cluster stage list-units`, or run "fleetctl help deploy"',
  ])
})

t.test('other text stays as it is', async t => {
  for (const text of [
    '/usr/bin/fleetctl deploy, my-fleetctl apps, fleetctl needs Node, fleetctl apps.json',
    'orlop cluster ssh core-01 fleetctl list-units',
    'npm run orlop -- cluster fleetctl list-units',
  ])
    t.equal(advise({ orlop: 'npm run orlop --', kind: 'folder', flags: [] }, NAMES, text), text)
})
