import { execFile } from 'node:child_process'
import { dirname } from 'node:path'
import { parseArgs, promisify } from 'node:util'
import type { Test } from 'tap'
import { openServers } from '../cli/lib/servers.ts'
import { installPackage } from '../vm/servers/lib/operator.ts'
import { describeHost } from './host.ts'
import { runBench, saveResults } from './output.ts'
import { formatGoals, measuredBy, paragraphs, table } from './tables.ts'
import { median } from './timing.ts'

const HELP = `Measures what the installed package's daily commands cost this computer, against a cluster of three with real daemons
and OpenSSH. Takes about two minutes.

usage: npm run bench:verbs

The machines are on the loopback. The figures are processor time, and so leave out the network's delay.
Writes bench-results/verbs.json.
`
const ROUNDS = 9
const SECONDS_MAX = 0.5
const COMPOSE = 'docker-compose version --short; docker-compose config --format json'
/** As the first process of a namespace the shell also counts an ssh that ends after the command. */
const COUNTING = 'eval "$0" > /dev/null || exit; while kill -0 -1 2> /dev/null; do sleep 0.01; done; times'

async function main(): Promise<void> {
  const { values } = parseArgs({ options: { help: { type: 'boolean', short: 'h' } } })
  if (values.help) return void process.stdout.write(HELP)
  const machine = await describeHost('none')
  await using endings = new AsyncDisposableStack()
  const t = { teardown: (end: () => Promise<void>) => endings.defer(end) } as Test
  const command = await installPackage(t, ['--global'])
  const { project, env, logins } = await openServers(t, 3)
  const options = {
    cwd: project,
    env: { ...env, PATH: `${dirname(command)}:${dirname(process.execPath)}:${env.PATH}` },
  }
  const measure = async (line: string): Promise<{ seconds: number; logins: number }> => {
    const before = logins.accepted.length
    const words = ['--map-current-user', '--pid', '--fork', 'bash', '-c', COUNTING, line]
    const { stdout } = await promisify(execFile)('unshare', words, options)
    const times = [
      ...stdout
        .trim()
        .split('\n')
        .at(-1)!
        .matchAll(/(\d+)m([\d.]+)s/g),
    ]
    const seconds = times.reduce((sum, [, minutes, rest]) => sum + 60 * Number(minutes) + Number(rest), 0)
    return { seconds, logins: logins.accepted.length - before }
  }
  await measure('orlop deploy --yes')
  const lines = ['orlop apps', 'orlop deploy --yes', 'fleetctl apps', COMPOSE]
  const runs = lines.map(() => [] as Awaited<ReturnType<typeof measure>>[])
  for (let round = 0; round < ROUNDS; round++)
    for (const [at, line] of lines.entries()) runs[at]!.push(await measure(line))
  const [apps, deploy, fleetctl, compose] = runs.map(some => ({
    seconds: median(some.map(({ seconds }) => seconds)),
    logins: Math.max(...some.map(({ logins }) => logins)),
  }))
  const rows = [
    ['`orlop apps`', apps!, 0],
    ['`orlop deploy`, without a change', deploy!, compose!.seconds],
    ['`fleetctl apps`', fleetctl!, 0],
  ] as const
  const verbs = paragraphs(
    `${measuredBy('verbs', machine)} Medians of ${ROUNDS} rounds, with all child processes.`,
    table(
      ['command', 'SSH connections', 'processor', "of that Compose's own", 'the rest'],
      rows.map(([what, { seconds, logins }, own]) => [
        what,
        `${logins}`,
        ...[seconds, own, seconds - own].map(one => `${one.toFixed(2)} s`),
      ]),
    ),
  )
  const goals = formatGoals(rows.map(([what, { seconds }, own]) => [what, seconds - own, '≤', SECONDS_MAX]))
  process.stdout.write(`${verbs}\n\n${goals}\n`)
  await saveResults('verbs', { apps, deploy, fleetctl, compose, machine })
}

await runBench('verbs', main)
