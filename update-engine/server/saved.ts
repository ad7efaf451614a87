import { UserError } from '#lib/errors.ts'
import { printable } from '#lib/printable.ts'
import { CHANNEL_NAME } from '../release/channel.ts'
import { Fields } from '../release/fields.ts'
import { VERSION } from '../release/version.ts'
import type { Policy, Reason, StallCause } from './api.ts'
import { REASON_CODES, STATES } from './list.ts'
import { POLICY_KEYS, readPolicy, readStages } from './policy.ts'
import {
  DEFAULT_POLICY,
  type Grant,
  type Group,
  type Machine,
  type Rollout,
  type Stall,
  SUSPECTS_MAX,
} from './rollout/model.ts'

// Groups and machines as exports and the database have them. An import refuses an invalid field. The database may
// already hold one, from a release that checked less; there it is replaced by a safe value.

/** Receives an invalid field. If it returns, the field is replaced as `remedy` says. */
export type OnInvalid = (problem: UserError, remedy: string) => void

/** The last moment that `Date` can show. */
const TIME_MAX = 8.64e15
const LIST_MAX = 32
const ANY = /^/
const ID = /^[\x21-\x7e]{1,128}$/
const A_VERSION = 'a version like 1.5.0'
const A_GROUP = 'the name of a group'
const ROLLOUT_STATES = ['running', 'paused', 'halted', 'done'] as const
const STALL_CAUSES = Object.keys({
  unavailable: true,
  trouble: true,
  restart: true,
  slow: true,
  blocked: true,
  'no-machines': true,
} satisfies Record<StallCause, true>) as StallCause[]
const GRANT_FLAGS = ['isBack', 'isNamed', 'isVoid'] as const
const ROLLOUT_KEYS = [
  'version',
  'state',
  'stages',
  'stage',
  'startedAt',
  'stageAt',
  'goodAt',
  'excused',
  'why',
  'isSelfHalted',
  'suspects',
  'isBack',
  'before',
  'passed',
  'stall',
]
const MACHINE_KEYS = [
  'id',
  'alias',
  'group',
  'version',
  'state',
  'reason',
  'grant',
  'failed',
  'lastFailure',
  'address',
  'pin',
  'left',
  'boots',
  'sharedAt',
  'firstSeen',
  'lastSeen',
]

/** Reads a group. @throws UserError without a valid id */
export function readGroup(value: unknown, where: string, onInvalid: OnInvalid): Group {
  const fields = new Fields(value, where)
  const or = replacing(onInvalid)
  const id = fields.text('id', ID, 'an id')
  or(() => fields.text('id', CHANNEL_NAME, A_GROUP), id, 'no machine can join it')
  or(() => fields.only(['id', 'policy', 'rollout']), fields, 'ignored')
  const given = (value as { policy?: unknown }).policy
  const policy = or(
    () => readPolicy(given, `${where}: policy`),
    undefined,
    'the valid rules apply, with defaults for the others, and no roll-out runs until it is resumed',
  )
  const group = { id, policy: policy ?? validRules(given) }
  if (!fields.has('rollout')) return group
  const rollout = or(() => readRollout(fields.object('rollout'), or), undefined, 'set the version again')
  if (rollout === undefined) return group
  if (policy !== undefined || rollout.state !== 'running') return { ...group, rollout }
  const why = 'the stored rules of the group were invalid; check them before you resume'
  const { stall: _, ...unstalled } = rollout
  return { ...group, rollout: { ...unstalled, state: 'paused', why } }
}

/** Reads a machine. A missing name or time of first contact is filled in. @throws UserError without a valid id */
export function readMachine(value: unknown, where: string, onInvalid: OnInvalid): Machine {
  const fields = new Fields(value, where)
  const or = replacing(onInvalid)
  const optional = <T>(name: string, read: () => T): T | undefined =>
    fields.has(name) ? or(read, undefined, 'ignored') : undefined
  const id = fields.text('id', ID, 'an id')
  or(() => fields.only(MACHINE_KEYS), fields, 'ignored')
  const until = (what: string): string => `taken as ${what} until the machine reports again`
  const lastSeen = or(() => fields.integer('lastSeen', 0, TIME_MAX), 0, until('1970'))
  const lastFailure = optional('lastFailure', () => readFailure(fields.object('lastFailure')))
  const machine: Machine = {
    id,
    alias: optional('alias', () => fields.text('alias', ANY, 'a string')) ?? '',
    group: or(() => fields.text('group', CHANNEL_NAME, A_GROUP), 'stable', until('stable')),
    version: or(() => fields.text('version', ANY, 'a string'), '', until('unknown')),
    state: or(() => fields.word('state', STATES), 'waiting', until('waiting')),
    reason: optional('reason', () => readReason(fields.object('reason'))),
    grant: optional('grant', () => readGrant(fields.object('grant'))),
    failed: or(() => fields.texts('failed', LIST_MAX, ANY, 'a string'), [], 'ignored'),
    firstSeen: optional('firstSeen', () => fields.integer('firstSeen', 0, TIME_MAX)) ?? lastSeen,
    lastSeen,
  }
  if (lastFailure !== undefined) machine.lastFailure = lastFailure
  for (const name of ['address', 'pin'] as const)
    optional(name, () => (machine[name] = fields.text(name, ANY, 'a string')))
  for (const name of ['left', 'boots'] as const)
    optional(name, () => (machine[name] = fields.texts(name, LIST_MAX, ANY, 'a string')))
  optional('sharedAt', () => (machine.sharedAt = fields.integer('sharedAt', 0, TIME_MAX)))
  return machine
}

/** Names a stored row in messages. */
export function rowName(kind: 'group' | 'machine', id: unknown): string {
  return `${kind} ${printable(String(id))}`
}

type Or = <T, U = T>(read: () => T, otherwise: U, remedy: string) => T | U

function replacing(onInvalid: OnInvalid): Or {
  return (read, otherwise, remedy) => {
    try {
      return read()
    } catch (error) {
      if (!(error instanceof UserError)) throw error
      onInvalid(error, remedy)
      return otherwise
    }
  }
}

/** The default policy with each rule of an invalid one that is valid by itself. */
function validRules(given: unknown): Policy {
  const or = replacing(() => {})
  let policy: Policy = DEFAULT_POLICY
  for (const [key, rule] of Object.entries(given ?? {}))
    if (POLICY_KEYS.includes(key)) policy = or(() => readPolicy({ ...policy, [key]: rule }), policy, '')
  return policy
}

function readRollout(fields: Fields, or: Or): Rollout {
  or(() => fields.only(ROLLOUT_KEYS), fields, 'ignored')
  const stages = readStages(fields)
  const rollout: Rollout = {
    version: fields.text('version', VERSION, A_VERSION),
    state: fields.word('state', ROLLOUT_STATES),
    stages,
    stage: fields.integer('stage', 0, stages.length - 1),
    startedAt: fields.integer('startedAt', 0, TIME_MAX),
    stageAt: fields.integer('stageAt', 0, TIME_MAX),
    goodAt: fields.integer('goodAt', 0, TIME_MAX),
    excused: fields.integer('excused', 0),
  }
  if (fields.has('why')) rollout.why = fields.text('why', ANY, 'a string')
  for (const name of ['isSelfHalted', 'isBack'] as const)
    if (fields.has(name)) rollout[name] = fields.truth(name)
  if (fields.has('suspects')) rollout.suspects = fields.texts('suspects', SUSPECTS_MAX, ID, 'an id')
  for (const name of ['before', 'passed'] as const)
    if (fields.has(name)) rollout[name] = fields.text(name, VERSION, A_VERSION)
  const stall = fields.has('stall')
    ? or(() => readStall(fields.object('stall')), undefined, 'ignored')
    : undefined
  // An import, or an older server, may have stopped the roll-out and left its stall.
  return stall === undefined || rollout.state !== 'running' ? rollout : { ...rollout, stall }
}

function readStall(fields: Fields): Stall {
  fields.only(['cause', 'text', 'since'])
  return {
    cause: fields.word('cause', STALL_CAUSES),
    text: fields.text('text', ANY, 'a string'),
    since: fields.integer('since', 0, TIME_MAX),
  }
}

function readReason(fields: Fields): Reason {
  fields.only(['code', 'text'])
  return { code: fields.word('code', REASON_CODES), text: fields.text('text', ANY, 'a string') }
}

function readGrant(fields: Fields): Grant {
  fields.only(['version', 'rollout', 'at', 'bootId', 'installedAt', 'returns', 'trouble', ...GRANT_FLAGS])
  const grant: Grant = {
    version: fields.text('version', VERSION, A_VERSION),
    rollout: fields.text('rollout', VERSION, A_VERSION),
    at: fields.integer('at', 0, TIME_MAX),
  }
  if (fields.has('bootId')) grant.bootId = fields.text('bootId', ANY, 'a string')
  if (fields.has('installedAt')) grant.installedAt = fields.integer('installedAt', 0, TIME_MAX)
  if (fields.has('returns')) grant.returns = fields.integer('returns', 0)
  for (const name of GRANT_FLAGS) if (fields.has(name)) grant[name] = fields.truth(name)
  if (!fields.has('trouble')) return grant
  const trouble = fields.object('trouble').only(['code', 'text', 'since'])
  const [code, text] = [trouble.integer('code', 0), trouble.text('text', ANY, 'a string')]
  return { ...grant, trouble: { code, text, since: trouble.integer('since', 0, TIME_MAX) } }
}

function readFailure(fields: Fields): { version: string; text: string } {
  fields.only(['version', 'text'])
  return { version: fields.text('version', ANY, 'a string'), text: fields.text('text', ANY, 'a string') }
}
