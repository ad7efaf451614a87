import type { Channel, Offered } from '../release/channel.ts'
import { type Choice, chooseRelease, isTarget } from '../release/choice.ts'
import { CODES } from '../release/failure.ts'
import { compareVersions } from '../release/version.ts'
import type { Installed, Wish } from './judgement.ts'
import type { Failed, Memory } from './memory.ts'
import { describeObstacle } from './obstacle.ts'
import { codeOf, type Offer } from './offer.ts'

/*
 * `decide` chooses the agent's next step from the facts that a check has gathered so far. The rules:
 *
 * 1. The update that waits for the restart is the one that would be chosen now. Any other is withdrawn, before a new one
 *    is fetched.
 * 2. Silence decides nothing. A server or mirror that gives no valid answer neither starts an update nor withdraws one.
 * 3. A revoked version is never chosen, whoever asks for it.
 * 4. The choice of a person at the machine outranks server and channel, except for rule 3.
 *
 * The caller runs one step, adds its result to the facts, and calls again, until a step ends the check.
 */

export interface Request {
  /** A user requested the check, so it ignores waves and `SERVER=disabled`. */
  isOnDemand: boolean
  /** A folder with releases, in place of the mirrors. */
  from?: string | undefined
  target?: string | undefined
  allowsDowngrade?: boolean
  /** A version that failed here, or that a person left, may be tried again. */
  retries?: boolean
}

/** `Trouble` is the result of a step that failed. */
export interface Trouble {
  trouble: string
  code: number
}

/** `Facts` holds all inputs of `decide`. The last three are undefined until their step has run. */
export interface Facts {
  request: Request
  running: string
  machineId: string
  /** Milliseconds since 1970. */
  now: number
  settings: { isDisabled: boolean; hasServer: boolean; hasMirror: boolean; target: string | undefined }
  memory: Memory
  /** All revocations that this machine has seen, in any channel. */
  revoked: readonly string[]
  /** The update that is installed and boots next. */
  waiting: Installed | undefined
  /** Set if a person made the other slot the next to boot: names that slot. */
  chosenSlot?: string | undefined
  /** The result of `ask`. */
  answer?: Offer | Trouble | undefined
  /** The result of `look`. */
  channel?: Channel | Trouble | undefined
  /** The result of `prepare`. */
  prepared?: 'ready' | Trouble | undefined
}

export type Step =
  /** Ask the update server. */
  | { do: 'ask' }
  /** Fetch the channel, and add its revocations to `revoked`. */
  | { do: 'look' }
  /** Fetch the release's document, check its variant, and bring this machine's extensions. */
  | { do: 'prepare'; offered: Offered }
  /** Make the waiting slot unbootable, and clear `waiting`. `tells`: report it to the server as cancelled. */
  | { do: 'withdraw'; why: string; tells: boolean }
  // The other steps end the check.
  | { do: 'install'; offered: Offered; wish: Wish | undefined; isBack: boolean }
  /** The update goes on waiting, and keeps this wish. */
  | { do: 'keep'; wish: Wish | undefined; why: string; hasFailed: boolean }
  /** Nothing waits. A `code` is reported to the server. */
  | { do: 'rest'; why: string; hasFailed: boolean; code?: number }

/** `Verdict` holds what server and channel say together, before it is compared with the update that waits. */
type Verdict =
  | { is: 'open'; step: Step }
  | { is: 'unknown'; why: string; code: number | undefined; hasFailed: boolean }
  | { is: 'none'; why: string; code: number | undefined }
  | { is: 'release'; offered: Offered }

/** A release that fails with one of these codes does not suit this machine, however often it is fetched. */
const UNFIT: ReadonlySet<number> = new Set([CODES.extension, CODES.variant])

/** The next step. */
export function decide(facts: Facts): Step {
  const { waiting } = facts
  return waiting === undefined ? withNothing(facts) : withWaiting(facts, waiting)
}

/** `wishOf` says how much of a request's outcome is a person's own choice. */
export function wishOf({ isOnDemand, from, target, retries }: Request): Wish | undefined {
  if (from !== undefined || target !== undefined || retries === true) return 'version'
  return isOnDemand ? 'now' : undefined
}

function withNothing(facts: Facts): Step {
  const { request, chosenSlot, prepared } = facts
  const verdict = weigh(facts)
  if (verdict.is === 'open') return verdict.step
  if (verdict.is !== 'release')
    return rest(verdict.why, verdict.code, verdict.is === 'unknown' && verdict.hasFailed)
  const { offered } = verdict
  if (chosenSlot !== undefined && !request.isOnDemand)
    return rest(
      `slot ${chosenSlot} was chosen by hand and boots next, so version ${offered.version} is not installed over it`,
      offerOf(facts) && CODES.offer,
    )
  if (prepared === undefined) return { do: 'prepare', offered }
  if (prepared !== 'ready') return rest(prepared.trouble, offerOf(facts) && prepared.code, true)
  return { do: 'install', offered, wish: wishOf(request), isBack: offerOf(facts)?.isBack === true }
}

function withWaiting(facts: Facts, waiting: Installed): Step {
  const { request, settings, prepared } = facts
  const { version, wish } = waiting
  // After an offer, the server hears how that offer ends. A cancellation would void it.
  const withdraw = (why: string): Step => ({ do: 'withdraw', why, tells: offerOf(facts) === undefined })
  const keep = (why = '', hasFailed = false): Step => ({ do: 'keep', wish, why, hasFailed })
  // The server is asked first even so, because it takes a silent machine for lost.
  const mayAsk = mustAsk(facts)
  if (facts.revoked.includes(version) && !mayAsk) return withdraw('it is revoked')
  if (settings.isDisabled && !request.isOnDemand) return wish === undefined ? withdraw(DISABLED) : keep()
  const isOwn = wish === 'version'
  // A request for another version that finds none is not a verdict on the one that waits.
  const isAside = wishOf(request) === 'version'
  if (mayAsk) return { do: 'ask' }
  const contrary = isOwn || isAside ? undefined : contraryTo(facts, version)
  if (contrary !== undefined) return withdraw(contrary)
  // The channel is read whatever the server said, for its revocations.
  if (facts.channel === undefined && hasSource(facts)) return { do: 'look' }
  const verdict = weigh(facts)
  if (verdict.is === 'open') return verdict.step
  if (verdict.is === 'unknown') return keep(verdict.why, verdict.hasFailed)
  if (verdict.is === 'none')
    return isOwn || isAside ? keep(request.isOnDemand ? verdict.why : '') : withdraw(verdict.why)
  const { offered } = verdict
  const isSame = offered.version === version && (waiting.sha256 ?? offered.sha256) === offered.sha256
  if (!isSame)
    return isOwn && !request.isOnDemand ? keep() : withdraw(`version ${offered.version} takes its place`)
  if (prepared === undefined) return { do: 'prepare', offered }
  if (prepared !== 'ready')
    return UNFIT.has(prepared.code) ? withdraw(prepared.trouble) : keep(prepared.trouble, true)
  return { do: 'keep', wish: isOwn ? wish : (wishOf(request) ?? wish), why: '', hasFailed: false }
}

/** `contraryTo` returns what speaks against a waiting version without a look at the channel. */
function contraryTo({ answer, settings: { target } }: Facts, version: string): string | undefined {
  if (target !== undefined && !isTarget(version, target)) return `TARGET is ${target}`
  if (answer === undefined || 'trouble' in answer) return undefined
  if ('reason' in answer) return answer.isRefusal ? undefined : answer.reason
  return answer.version === version ? undefined : `the update server offers ${answer.version}`
}

const DISABLED = 'updates are off (SERVER=disabled)'

/** `weigh` finds the release that this machine would choose now. */
function weigh(facts: Facts): Verdict {
  const { request, settings, answer, channel } = facts
  if (settings.isDisabled && !request.isOnDemand) return none(DISABLED)
  if (mustAsk(facts)) return { is: 'open', step: { do: 'ask' } }
  if (answer !== undefined && 'trouble' in answer)
    return { is: 'unknown', why: answer.trouble, code: undefined, hasFailed: true }
  if (answer !== undefined && 'reason' in answer)
    return answer.isRefusal
      ? { is: 'unknown', why: facts.waiting ? '' : answer.reason, code: undefined, hasFailed: false }
      : none(answer.reason)
  const offer = offerOf(facts)
  if (offer !== undefined && settings.target !== undefined && !isTarget(offer.version, settings.target))
    return none(`the update server offers ${offer.version}, and TARGET wants ${settings.target}`, CODES.offer)
  if (!hasSource(facts))
    return {
      is: 'unknown',
      why: 'no MIRROR is set in /etc/coreos/update.conf',
      code: undefined,
      hasFailed: false,
    }
  if (channel === undefined) return { is: 'open', step: { do: 'look' } }
  if ('trouble' in channel)
    return { is: 'unknown', why: channel.trouble, code: offer && channel.code, hasFailed: true }
  if (offer !== undefined) return weighOffer(facts, channel, offer)
  const choice = choose(facts, channel, request.target ?? settings.target, request.allowsDowngrade === true)
  if ('offered' in choice) return { is: 'release', offered: choice.offered }
  return none(describeObstacle(choice, facts.memory))
}

/** `weighOffer` checks the server's offer against the channel: the server decides the time, never the content. */
function weighOffer(facts: Facts, channel: Channel, { version, isBack }: ServerOffer): Verdict {
  const { running, memory, revoked } = facts
  const refuse = (why: string, code: number): Verdict =>
    none(`the update server offers ${version}, which is not taken: ${why}`, code)
  if (revoked.includes(version)) return refuse('it is revoked', CODES.revoked)
  if (!channel.releases.some(one => one.version === version))
    return refuse(`the channel ${channel.channel} does not have it`, CODES.offer)
  const isLower = compareVersions(version, running) < 0
  // An unsigned answer must not lead a machine to any old version that an attacker likes.
  if (isLower && isBack && version !== memory.previous && !revoked.includes(running))
    return refuse(`this machine did not run it before ${running}; revoke ${running} to allow it`, CODES.offer)
  const choice = choose(facts, channel, version, isBack === true)
  if ('offered' in choice) return { is: 'release', offered: choice.offered }
  return refuse(describeObstacle(choice, memory), codeOf(choice))
}

function choose(
  facts: Facts,
  channel: Channel,
  target: string | undefined,
  allowsDowngrade: boolean,
): Choice {
  const { request, memory, waiting } = facts
  const isOffered = offerOf(facts) !== undefined
  const barred = memory.failed.filter(one => isBarred(one, request))
  const left = barred.flatMap(one => (one.left === undefined ? [] : [one.version])).toSorted(compareVersions)
  // An update that a person asked for does not have to wait for its wave again.
  const releases = channel.releases.map(one =>
    one.version === waiting?.version && waiting.wish !== undefined ? { ...one, waves: [] } : one,
  )
  // The server, or an exact target, may name a version below one that was left. The channel alone may not.
  const isNamed = target !== undefined && !target.endsWith('.')
  return chooseRelease(
    { ...channel, releases, revoked: [...channel.revoked, ...facts.revoked] },
    {
      running: facts.running,
      machineId: facts.machineId,
      now: facts.now,
      rollbackIndex: memory.rollbackIndex,
      failed: new Set(barred.map(({ version }) => version)),
      // An offer skips the waves, because the server has already decided that it is this machine's turn.
      isOnDemand: request.isOnDemand || isOffered,
      allowsDowngrade,
      target,
      left: isNamed ? undefined : left.at(-1),
    },
  )
}

/** A cancelled update never ran, so naming its folder or its version is enough to take it after all. */
function isBarred({ left, doubts }: Failed, request: Request): boolean {
  if (request.retries === true || doubts !== undefined) return false
  return !(left === 'cancelled' && request.isOnDemand && wishOf(request) === 'version')
}

type ServerOffer = Extract<Offer, { version: string }>

function offerOf({ answer }: Facts): ServerOffer | undefined {
  return answer !== undefined && 'version' in answer ? answer : undefined
}

/** A person who names a folder or a version, or retries one, overrides the server. */
function mustAsk({ settings, request, answer }: Facts): boolean {
  return settings.hasServer && answer === undefined && wishOf(request) !== 'version'
}

/** Without `MIRROR`, the update server serves the releases. */
function hasSource({ settings, request }: Facts): boolean {
  return settings.hasMirror || settings.hasServer || request.from !== undefined
}

function none(why: string, code?: number): Verdict {
  return { is: 'none', why, code }
}

function rest(why: string, code: number | undefined, hasFailed = false): Step {
  return { do: 'rest', why, hasFailed, ...(code === undefined ? {} : { code }) }
}
