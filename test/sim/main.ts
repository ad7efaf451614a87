// Runs the simulator from the command line: seed after seed, one seed again, or the planted bugs.

import { parseArgs } from 'node:util'
import { describeFailure, UserError } from '#lib/errors.ts'
import { simulateApps } from '../apps/sim/command.ts'
import { ACTS_DEFAULT as APPS_ACTS_DEFAULT } from '../apps/sim/report.ts'
import { simulateFleets } from '../fleet/sim/command.ts'
import { ACTS_DEFAULT } from '../fleet/sim/run.ts'
import { simulateMeshes } from '../mesh/sim/command.ts'
import { ACTS_DEFAULT as MESH_ACTS_DEFAULT } from '../mesh/sim/run.ts'
import type { Campaign } from './campaign.ts'
import { importSimulator, type Planted, plantedBugs } from './planted.ts'
import { describeCampaign, describeRun, describeViolation, replayCommand } from './report.ts'
import { EVENTS_DEFAULT, type Outcome } from './run.ts'
import { SUBJECTS } from './subjects.ts'

const MINUTES_DEFAULT = 1
/** `PLANTED_MINUTES_DEFAULT` is the default time to search for one planted bug. */
const PLANTED_MINUTES_DEFAULT = 1

const HELP = `Usage: npm run sim -- [options]

Simulates whole clusters, fleets, meshes or roll-outs in this process, one seed after the other, and stops at
the first thing that must never happen.

  --minutes N        minutes of processor time (default ${MINUTES_DEFAULT}); with --planted for each bug (default ${PLANTED_MINUTES_DEFAULT})
  --seed S           first seed; without --minutes just this one run
  --events N         events of each run with faults (default ${EVENTS_DEFAULT}); of a fleet, things done to it (${ACTS_DEFAULT}),
                     and of a mesh too (${MESH_ACTS_DEFAULT}); of apps, the users' commands (${APPS_ACTS_DEFAULT})
  --machines N       machines of each mesh (default: from 2 to 20)
  --planted [NAME]   plant one bug, or each in its turn, and look for it; status 1 when one is not found;
                     with --subject v3 only the bugs of v3
  --subject NAME     wal: Raft on the server's own log and snapshots; raft: Raft on a simple journal;
                     member: all that the server runs, with clients of v2; v3: the same with its v3 services and their
                     clients; fleet: machines with fleetd over a store; mesh: machines with meshd over a model of
                     WireGuard; apps: roll-outs on a fleet (default: wal for one seed, and wal and v3 in turn for many)
  --verbose          print what happens to machines, and the calls of v3
  --json             print the result as JSON
  --help             print this

The same seed and number of events give the same run, event for event.
`

/** `FLEET`, `MESH` and `APPS` are not clusters of members. Each has its own simulator. */
const FLEET = 'fleet'
const MESH = 'mesh'
const APPS = 'apps'
/** The simulated network has one /24. */
const MACHINES_MAX = 200
const SUBJECT_DEFAULT = 'wal'
const CAMPAIGN_DEFAULT = [SUBJECT_DEFAULT, 'v3']

interface Wishes {
  subject: string
  hasSubject: boolean
  minutes: number | undefined
  seed: number | undefined
  events: number | undefined
  machines: number | undefined
  planted: string | true | undefined
  verbose: boolean
  json: boolean
}

/** Reads the words of the command line. */
function parse(words: readonly string[]): Wishes | 'help' {
  // The name of a planted bug may be left out.
  const args = words.flatMap((word, at) => {
    const next = words[at + 1]
    return word === '--planted' && (next === undefined || next.startsWith('-')) ? ['--planted='] : [word]
  })
  const options = {
    minutes: { type: 'string' },
    seed: { type: 'string' },
    subject: { type: 'string' },
    events: { type: 'string' },
    machines: { type: 'string' },
    planted: { type: 'string' },
    verbose: { type: 'boolean' },
    json: { type: 'boolean' },
    help: { type: 'boolean', short: 'h' },
  } as const
  let values: ReturnType<typeof parseArgs<{ options: typeof options }>>['values']
  try {
    ;({ values } = parseArgs({ args, options, strict: true }))
  } catch (error) {
    throw new UserError(error instanceof Error ? error.message : String(error), 'see --help')
  }
  if (values.help) return 'help'
  const { subject = SUBJECT_DEFAULT } = values
  const known = [...Object.keys(SUBJECTS), FLEET, MESH, APPS]
  if (!known.includes(subject))
    throw new UserError(`--subject must be ${known.join(' or ')}, not '${subject}'`, 'see --help')
  const machines = numberOf('machines', values.machines, 1, true)
  if (machines !== undefined && (subject !== MESH || machines > MACHINES_MAX))
    throw new UserError(`--machines is for --subject ${MESH}, and at most ${MACHINES_MAX}`, 'see --help')
  return {
    subject,
    hasSubject: values.subject !== undefined,
    machines,
    minutes: numberOf('minutes', values.minutes, Number.MIN_VALUE, false),
    seed: numberOf('seed', values.seed, 0, true),
    events: numberOf('events', values.events, 1, true),
    planted: values.planted === '' ? true : values.planted,
    verbose: values.verbose ?? false,
    json: values.json ?? false,
  }
}

function numberOf(name: string, text: string | undefined, low: number, whole: boolean): number | undefined {
  if (text === undefined) return undefined
  const value = Number(text)
  const good = text.trim() !== '' && value >= low && value <= Number.MAX_SAFE_INTEGER
  if (!good || (whole && !Number.isSafeInteger(value)))
    throw new UserError(`--${name} must be a ${whole ? 'whole ' : ''}number, not '${text}'`, 'see --help')
  return value
}

function replayOf({ subject, events }: Wishes, seed: number, planted: string | undefined): string {
  return replayCommand(seed, { subject: subject === SUBJECT_DEFAULT ? undefined : subject, events, planted })
}

/** Some bugs are in one subject only. */
function wishesFor(wishes: Wishes, { subject }: Planted): Wishes {
  return subject === undefined ? wishes : { ...wishes, subject }
}

/** `seconds` measures CPU time, so that a busy host tries as many seeds as an idle one. */
const seconds = () => {
  const { user, system } = process.cpuUsage()
  return (user + system) / 1_000_000
}
const print = (lines: readonly string[]) => process.stdout.write(`${lines.join('\n')}\n`)

/** Without a seed every campaign is another one. */
function anySeed(): number {
  return Math.floor(Math.random() * 2 ** 31)
}

async function runOne(wishes: Wishes, seed: number, planted: string | undefined): Promise<boolean> {
  const { runOnce } = await importSimulator(planted)
  const outcome = runOnce(seed, {
    subject: wishes.subject,
    events: wishes.events,
    planted,
    verbose: wishes.verbose ? line => print([line]) : undefined,
  })
  if (wishes.json) print([JSON.stringify(jsonOfRun(outcome))])
  else print([...describeRun(outcome), ...describeViolation(outcome, replayOf(wishes, seed, planted))])
  return outcome.violation === undefined
}

async function runMany(wishes: Wishes): Promise<boolean> {
  const { runCampaign } = await importSimulator()
  const firstSeed = wishes.seed ?? anySeed()
  const secondsMax = (wishes.minutes ?? MINUTES_DEFAULT) * 60
  const campaign = runCampaign({
    subject: wishes.hasSubject ? wishes.subject : CAMPAIGN_DEFAULT,
    firstSeed,
    events: wishes.events,
    verbose: wishes.verbose ? line => print([line]) : undefined,
    clock: seconds,
    goesOn: ({ seconds }) => seconds < secondsMax,
  })
  const { violation } = campaign
  if (wishes.json) print([JSON.stringify(jsonOf(campaign))])
  else {
    print(describeCampaign(campaign))
    if (violation !== undefined)
      print(
        describeViolation(
          violation,
          replayOf({ ...wishes, subject: violation.subject }, violation.seed, undefined),
        ),
      )
  }
  return violation === undefined
}

async function runPlanted(wishes: Wishes, bugs: readonly Planted[]): Promise<boolean> {
  const anyFirstSeed = anySeed()
  const secondsMax = (wishes.minutes ?? PLANTED_MINUTES_DEFAULT) * 60
  const results: ({ name: string; found: boolean } & Record<string, unknown>)[] = []
  for (const bug of bugs) {
    const { name } = bug
    const own = wishesFor(wishes, bug)
    const { runCampaign } = await importSimulator(name)
    const campaign = runCampaign({
      subject: own.subject,
      firstSeed: wishes.seed ?? bug.seed ?? anyFirstSeed,
      events: wishes.events,
      planted: name,
      clock: seconds,
      goesOn: ({ seconds }) => seconds < secondsMax,
    })
    const { violation, seeds, events } = campaign
    const effort = `${seeds} runs, ${events} events, ${campaign.seconds.toFixed(1)} s`
    if (!wishes.json) {
      if (violation?.violation === undefined) print([`${name}: NOT FOUND in ${effort}`])
      else {
        const { checker, message } = violation.violation
        print([`${name}: found by ${checker} after ${effort}: ${message}`])
        print([`    ${replayOf(own, violation.seed, name)}`])
      }
    }
    results.push({ name, found: violation !== undefined, ...jsonOf(campaign) })
  }
  if (wishes.json) print([JSON.stringify(results)])
  return results.every(({ found }) => found)
}

function jsonOf(campaign: Campaign): Record<string, unknown> {
  const { faults, paths, violation, ...counts } = campaign
  return {
    ...counts,
    faults: faults.table(),
    silent: faults.silent(),
    paths: paths.table(),
    unreached: paths.silent(),
    violation: violation === undefined ? null : jsonOfRun(violation),
  }
}

function jsonOfRun(outcome: Outcome): Record<string, unknown> {
  const { faults, paths, violation } = outcome
  return { ...outcome, faults: faults.table(), paths: paths?.table(), violation: violation ?? null }
}

/** The whole program; its exit status. */
export async function main(words: readonly string[]): Promise<number> {
  try {
    const wishes = parse(words)
    if (wishes === 'help') {
      process.stdout.write(HELP)
      return 0
    }
    if (wishes.subject === FLEET)
      return (await simulateFleets(wishes, { print, clock: seconds, anySeed })) ? 0 : 1
    if (wishes.subject === MESH)
      return (await simulateMeshes(wishes, { print, clock: seconds, anySeed })) ? 0 : 1
    if (wishes.subject === APPS)
      return (await simulateApps(wishes, { print, clock: seconds, anySeed })) ? 0 : 1
    if (wishes.planted !== undefined) {
      const bugs = plantedBugs(wishes.planted === true ? undefined : wishes.planted)
      const [only] = bugs
      const ofV3 = bugs.filter(({ subject }) => subject === 'v3')
      if (wishes.planted !== true && wishes.seed !== undefined && wishes.minutes === undefined)
        return (await runOne(wishesFor(wishes, only!), wishes.seed, only!.name)) ? 0 : 1
      return (await runPlanted(wishes, wishes.planted === true && wishes.subject === 'v3' ? ofV3 : bugs))
        ? 0
        : 1
    }
    if (wishes.seed !== undefined && wishes.minutes === undefined)
      return (await runOne(wishes, wishes.seed, undefined)) ? 0 : 1
    return (await runMany(wishes)) ? 0 : 1
  } catch (error) {
    const line = describeFailure(error)
    if (line === undefined) throw error
    process.stderr.write(`sim: ${line}\n`)
    return 2
  }
}

if (import.meta.main) process.exitCode = await main(process.argv.slice(2))
