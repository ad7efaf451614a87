// Visitors who find the machines by DNS, and write a row with each request to an app with data.

import { randomUUID } from 'node:crypto'
import type { Test } from 'tap'
import { type Asked, failuresOf, Visitor } from '../../apps/lib/dns/visitor.ts'
import { slowly } from '../builder/scene.ts'
import { APPS, type AppName } from './apps.ts'
import { ASK_EACH_MS, enter, linesOf } from './owner.ts'
import type { Year } from './scene.ts'

const NAMES = Object.keys(APPS) as AppName[]
const FAILURES_SHOWN_MAX = 12
/** A visitor takes the addresses in turn, so these reach each machine. */
const ANSWERS_MIN = 3

/** `Account` is what an app's visitors met in one step. */
interface Account {
  asked: Asked[]
  failed: Asked[]
  /** When the app acknowledged each row that it no longer has. */
  lostAt: number[]
}

export type Visitors = Record<AppName, Visitor>

const plain = (html: string) => html.replaceAll(/(<style.*<\/style>|<.*?>|\s)+/gs, ' ').trim()

function visitorOf({ site, servers, provider, rows }: Year, name: AppName): Visitor {
  const { host, request, eachMs, acknowledged } = APPS[name]
  return new Visitor({
    ...{ name: host, dnsPort: provider.dnsPort, eachMs },
    async ask(address) {
      const row = `row-${randomUUID()}`
      const { path, ...asking } = request(row)
      const server = servers.find(one => one.address === address)!
      const { status, body } = await site.visit(`https://${host}${path}`, server, asking)
      if (status !== acknowledged) throw new Error(`${status} ${plain(body).slice(0, 80)}`)
      rows[name]?.set(row, Date.now())
      return 200
    },
  })
}

/** `takeLost` forgets the acknowledged rows that an app no longer has, and returns their times. */
async function takeLost(year: Year, name: AppName): Promise<number[]> {
  const rows = year.rows[name]
  if (rows === undefined) return []
  await enter(year, `${APPS[name].list} > rows && grep -c row- rows`)
  const stored = await year.owner.read('rows')
  const lost = [...rows].filter(([row]) => !stored.includes(row))
  for (const [row] of lost) rows.delete(row)
  return lost.map(([, at]) => at)
}

/** `underRequests` runs a step while all apps have visitors, and then counts their requests and rows. */
export async function underRequests(
  year: Year,
  title: string,
  step: (visitors: Visitors) => Promise<unknown>,
): Promise<Record<AppName, Account>> {
  const [beganAt, linesBefore] = [Date.now(), (await linesOf(year)).length]
  const visitors = Object.fromEntries(NAMES.map(name => [name, visitorOf(year, name)])) as Visitors
  await step(visitors).finally(() => Promise.all(NAMES.map(name => visitors[name].end())))
  const lines = [`${title}, ${Math.round((Date.now() - beganAt) / 60_000)} min`]
  const accounts = {} as Record<AppName, Account>
  for (const name of NAMES) {
    const asked = await visitors[name].end()
    accounts[name] = {
      asked,
      failed: asked.filter(({ status }) => status !== 200),
      lostAt: await takeLost(year, name),
    }
  }
  for (const [name, { asked, failed, lostAt }] of Object.entries(accounts)) {
    lines.push(`  ${name}: ${asked.length} requests, ${failed.length} failed, ${lostAt.length} rows lost`)
    const failures = failuresOf(failed)
    const each = Math.ceil(failures.length / FAILURES_SHOWN_MAX)
    for (const line of failures.filter((_, at) => at % each === 0 || at === failures.length - 1))
      console.log(`# ${name}: ${line}`)
  }
  lines.push(...(await linesOf(year)).slice(linesBefore).map(line => `  > ${line}`))
  year.accounts.push(lines.join('\n'))
  console.log(lines.join('\n').replaceAll(/^/gm, '# '))
  return accounts
}

/** `untilAnswered` waits until each app has answered several requests in a row that began after this call. */
export async function untilAnswered(visitors: Visitors): Promise<void> {
  const since = Date.now()
  for (const [name, { ended }] of Object.entries(visitors))
    await slowly(`answers of ${name}`, ASK_EACH_MS, async () => {
      const last = ended.filter(({ at }) => at > since).slice(-ANSWERS_MIN)
      return (last.length === ANSWERS_MIN && last.every(({ status }) => status === 200)) || undefined
    })
}

/** `nothingIsLost` checks that no request of a step has failed, and no row is missing. */
export function nothingIsLost(t: Test, accounts: Record<string, Account>): void {
  for (const [name, { asked, failed, lostAt }] of Object.entries(accounts))
    t.strictSame(
      [failuresOf(failed), lostAt],
      [[], []],
      `${name} has answered ${asked.length} requests, and has all rows`,
    )
}
