import { UserError } from '#lib/errors.ts'
import { headerBlock } from '#lib/http/header.ts'
import { type Reply, textError } from '#lib/http/reply.ts'
import type { Request } from '#lib/http/request.ts'
import { type AppAnswer, type CheckAnswer, encodeAnswer } from '../../omaha/answer.ts'
import { type AppRequest, archOfBoard, decodeRequest } from '../../omaha/request.ts'
import { CHANNEL_NAME } from '../../release/channel.ts'
import { barOf } from '../channels.ts'
import type { Decision } from '../rollout/decide.ts'
import type { Fleet } from '../rollout/fleet.ts'
import { isTurnSoon } from '../rollout/passed.ts'
import { groupOf, type Product, productOfApp } from '../rollout/product.ts'
import { type Catalog, offerableOf, type Part, partOf } from './catalog.ts'
import type { Store } from './store.ts'

export interface OmahaDesk {
  fleet: Fleet
  store: Store
  catalog: Catalog
  now: number
  /** The URL of this server, without a trailing slash. */
  base: string
  /** The address from which the request came. */
  address?: string | undefined
  /** Called for each update check, for the metrics. */
  checked(answer: string): void
}

const XML = headerBlock([['Content-Type', 'text/xml; charset=utf-8']])
const MACHINE_ID = /^[\x21-\x7e]{1,128}$/
const DEFAULT_GROUP = 'stable'

/** Answers a machine's request. Changes that must be durable reach the disk before the response is sent. */
export function answerOmaha(request: Request, desk: OmahaDesk): Reply | Promise<Reply> {
  let apps: AppRequest[]
  let isOnDemand: boolean
  try {
    ;({ apps, isOnDemand } = decodeRequest(request.body))
  } catch (error) {
    if (!(error instanceof UserError)) throw error
    return textError(400, error.message)
  }
  const answers = apps.map(app => answerApp(app, isOnDemand, desk))
  const reply: Reply = { status: 200, headers: XML, body: encodeAnswer(answers) }
  if (!apps.some(({ machineId }) => desk.store.isPending(machineId))) return reply
  return desk.store.settled().then(isThere => (isThere ? reply : notWritten()))
}

function notWritten(): Reply {
  return textError(503, 'this server cannot save its state; try again later')
}

function answerApp(app: AppRequest, isOnDemand: boolean, desk: OmahaDesk): AppAnswer {
  const { appId, events, hasPing, check } = app
  const refuse = (status: string): AppAnswer => ({ appId, status, events: 0, hasPing: false })
  const product = productOfApp(appId)
  if (product === undefined) return refuse('error-unknownApplication')
  if (!MACHINE_ID.test(app.machineId)) return refuse('error-instanceRegistrationFailed')
  const track = app.track || DEFAULT_GROUP
  const group = groupOf(product, track)
  if (group === undefined || !CHANNEL_NAME.test(track)) return refuse('error-unknownApplicationOrGroup')
  const part = partOf(desk.catalog, archOfBoard(app.board))
  const decision = desk.fleet.ask(
    {
      machineId: app.machineId,
      alias: app.alias,
      group,
      version: app.version,
      bootId: app.bootId,
      isCheck: check !== undefined,
      events,
      isOnDemand,
      address: desk.address,
      pin: check?.targetVersionPrefix,
      waiting: check?.waiting,
      left: check?.left,
      obstacle: version => barOf(part, group, version),
    },
    desk.now,
  )
  if (decision === undefined) return refuse('error-instanceRegistrationFailed')
  const said = { appId, status: 'ok', events: events.length, hasPing }
  if (decision === 'heard') return said
  const answer = answerCheck(decision, product, part, desk.base)
  desk.checked('reason' in decision ? decision.reason.code : answer.status === 'ok' ? 'offer' : 'missing')
  const isSoon = isTurnSoon(decision, desk.fleet.groups.get(group)!, desk.fleet.count(group).machines.size)
  return { ...said, check: answer, isSoon: isSoon && product === 'orlop' }
}

function answerCheck(decision: Decision, product: Product, catalog: Part, base: string): CheckAnswer {
  if ('reason' in decision) return { status: 'noupdate', reason: decision.reason.text }
  const release = offerableOf(catalog, product, decision.offer)
  if (release === undefined)
    return { status: 'noupdate', reason: `version ${decision.offer} is not in this server's release folders` }
  return {
    status: 'ok',
    version: release.version,
    codebases: [`${base}/${release.path}`],
    packages: release.packages,
    isBack: decision.isBack === true,
  }
}
