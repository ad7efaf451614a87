import { CONSENT_FLAGS, mayAct } from '#lib/cli/consent.ts'
import type { FlagSpec, Flags } from '#lib/cli/flags.ts'
import { describeFailure, UserError } from '#lib/errors.ts'
import { storeSentence } from '#lib/etcd/errors.ts'
import type { RebootLock } from '../core/lock.ts'
import type { StoreSettings } from '../core/locksmith-flags.ts'
import { isHolder, type Semaphore, lock as withHolder, unlock as withoutHolder } from '../core/semaphore.ts'
import type { Connection, Io } from './io.ts'
import { lockAndReboot } from './reboot.ts'
import { describeStatus } from './status.ts'

export interface Call {
  operands: readonly string[]
  /** The command's own. */
  flags?: Flags
  settings: StoreSettings
  io: Io
  connect(): Promise<Connection>
}

export interface Command {
  name: string
  /** One line for the help. */
  summary: string
  operands: string
  description: readonly string[]
  flags?: readonly FlagSpec[]
  /** @returns the status of the program @throws UserError */
  run(call: Call): Promise<number>
}

/** Every command, in the order of the help. */
export const COMMANDS: readonly Command[] = [
  {
    name: 'lock',
    summary: 'Take the reboot lock for this machine or another one.',
    operands: '[machine-id]',
    description: ['Keeps others from restarting. locksmithd takes and frees the lock by itself.'],
    flags: CONSENT_FLAGS,
    run: call => holding(call, 'locking', planLock, (lock, id) => lock.lock(id, call.io.now())),
  },
  {
    name: 'reboot',
    summary: 'Restart this machine as soon as it has the reboot lock.',
    operands: '[-no-drain]',
    description: [
      'Instances of apps move to other machines first, unless you give -no-drain.',
      'locksmithd releases the lock when the machine is healthy, and its apps serve again.',
    ],
    flags: [
      {
        names: ['no-drain'],
        type: 'bool',
        usage: 'do not wait for instances to move, nor for a job, restore or move',
      },
      ...CONSENT_FLAGS,
    ],
    run: reboot,
  },
  {
    name: 'retry',
    summary: 'Allow restarts into a version that was rolled back.',
    operands: '<version>',
    description: ['A version that a machine rolled back from is not tried on others; see status.'],
    flags: CONSENT_FLAGS,
    run: retry,
  },
  {
    name: 'send-need-reboot',
    summary: "Send a 'need reboot' signal over D-Bus.",
    operands: '',
    description: ['For tests of programs that listen to the update agent.'],
    flags: CONSENT_FLAGS,
    async run(call) {
      const plan = "To signal: an update waits for a restart; the agent's listeners may restart this machine"
      if (await agrees(call, async () => [plan])) await call.io.sendNeedReboot()
      return 0
    },
  },
  {
    name: 'set-max',
    summary: 'Set how many machines may have the reboot lock at once.',
    operands: '<number>',
    description: ['Machines that have it keep it.'],
    flags: CONSENT_FLAGS,
    run: changeMax,
  },
  {
    name: 'status',
    summary: 'Show the reboot lock, who has it, and versions that were rolled back.',
    operands: '',
    description: ['How many may restart now, how many at once, and since when others have held the lock.'],
    run: call => using(call, 'getting value', async lock => call.io.out(await describeStatus(lock))),
  },
  {
    name: 'unlock',
    summary: 'Release the reboot lock of this machine or another one.',
    operands: '[machine-id]',
    description: ['For a machine that will not come back. One that does frees it by itself.'],
    flags: CONSENT_FLAGS,
    run: call => holding(call, 'unlocking', planUnlock, (lock, id) => lock.unlock(id)),
  },
]

/** `using` runs `work` on the lock, and prefixes any error message with the action named in `doing`. */
async function using(
  { connect }: Pick<Call, 'connect'>,
  doing: string,
  work: (lock: RebootLock) => Promise<unknown>,
): Promise<number> {
  const connection = await connect()
  try {
    await work(connection.lock)
    return 0
  } catch (error) {
    const line = explain(error)
    if (line === undefined) throw error
    throw new UserError(`Error ${doing}: ${line}`)
  } finally {
    connection.close()
  }
}

/** `explain` describes an error in one line. It returns undefined for a bug. */
function explain(error: unknown): string | undefined {
  return storeSentence(error) ?? describeFailure(error)
}

async function holding(
  call: Call,
  doing: string,
  plan: (state: Semaphore, id: string) => string,
  work: (lock: RebootLock, id: string) => Promise<void>,
): Promise<number> {
  const id = call.operands[0] ?? (await call.io.machine.id())
  return await using(call, doing, async lock => {
    if (await agrees(call, async () => [plan(await lock.peek(), id)])) await work(lock, id)
  })
}

function agrees({ io, flags }: Call, plan: () => Promise<string[]>): Promise<boolean> {
  return mayAct(io, { isDryRun: flags?.on('dry-run') === true, isYes: flags?.on('yes') === true }, plan)
}

/** A plan throws what the change would throw. */
function planLock(state: Semaphore, id: string): string {
  return `To lock: ${id}; ${freeText(withHolder(state, id))}`
}

function planUnlock(state: Semaphore, id: string): string {
  return `To unlock: ${id}; ${freeText(withoutHolder(state, id))}`
}

function freeText({ semaphore, max }: Semaphore): string {
  return `then ${Math.max(0, semaphore)} of ${max} may restart`
}

async function changeMax(call: Call): Promise<number> {
  const [word, ...more] = call.operands
  if (word === undefined || more.length > 0) throw new UserError('New maximum value must be set.')
  const max = /^[+-]?\d{1,15}$/.test(word) ? Number(word) : Number.NaN
  // The original takes 0, after which no machine restarts any more and nothing says why.
  if (!(max >= 1)) throw new UserError(`Invalid maximum value: ${word}`, 'it must be 1 or more')
  return await using(call, 'setting value', async lock => {
    const plan = async () => [`To set: ${max} may restart at once, in place of ${(await lock.peek()).max}`]
    if (!(await agrees(call, plan))) return
    const before = await lock.setMax(max)
    call.io.out(`Old-Max: ${before}\nMax: ${max}\n`)
  })
}

async function retry(call: Call): Promise<number> {
  const [version, ...more] = call.operands
  if (version === undefined || more.length > 0)
    throw new UserError('retry needs one version', '"locksmithctl status" lists those that were rolled back')
  const unknown = new UserError(
    `no failure is recorded for version ${version}`,
    '"locksmithctl status" lists the failed versions',
  )
  return await using(call, 'forgetting a failure', async lock => {
    const plan = async (): Promise<string[]> => {
      const failure = await lock.failure(version)
      if (failure === undefined) throw unknown
      return [`To allow: restarts into ${version}, which was rolled back on ${failure.machine}`]
    }
    if ((await agrees(call, plan)) && !(await lock.retry(version))) throw unknown
  })
}

async function reboot(call: Call): Promise<number> {
  const { io } = call
  // The original ignores operands, so `reboot core-02` would restart this machine. `now` is a habit from reboot(8).
  const other = call.operands.find(word => word !== 'now')
  if (other !== undefined)
    throw new UserError(`unexpected argument ${JSON.stringify(other)}`, 'reboot restarts only this machine')
  if (!io.isRoot()) throw new UserError('Must be root to initiate reboot.')
  const { machine } = io
  const id = await machine.id()
  return await using(call, 'locking', async lock => {
    const need = await machine.need()
    const failure = need === undefined ? undefined : await lock.failure(need.version)
    if (failure !== undefined && !(failure.willRetry && failure.machine === id))
      throw new UserError(
        `version ${failure.version}, which waits for the restart, was rolled back on ${failure.machine}: ${failure.reason}`,
        `"locksmithctl retry ${failure.version}" lets it be tried again`,
      )
    const drains = call.flags?.on('no-drain') !== true
    const plan = async (): Promise<string[]> => {
      const state = await lock.peek()
      const hasApps = await io.draining?.apps.areDeployed()
      return [
        ...(isHolder(state, id) ? [] : [planLock(state, id)]),
        ...(hasApps && drains ? ['To move: the instances of apps, to other machines'] : []),
        `To restart: this machine${need?.version ? `, into version ${need.version}` : ''}`,
      ]
    }
    if (!(await agrees(call, plan))) return
    await machine.alone(() => lockAndReboot(io, { lock, settings: call.settings, id, need, drains }))
  })
}
