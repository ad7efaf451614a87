// Visitors who find the machines by DNS, and write a row with each request.

import { randomUUID } from 'node:crypto'
import { type Asked, failuresOf, Visitor } from '../../apps/lib/dns/visitor.ts'
import { APPS, type AppName } from './apps.ts'
import { enter, linesOf } from './owner.ts'
import type { Year } from './scene.ts'

const NAMES = Object.keys(APPS) as AppName[]
const FAILURES_SHOWN_MAX = 12

/** `Account` is what an app's visitors met in one step. */
interface Account {
  asked: Asked[]
  failed: Asked[]
  /** The times at which the rows were sent that the app has acknowledged, and no longer has. */
  lostAt: number[]
}

export type Visitors = Record<AppName, Visitor>

function visitorOf({ site, servers, provider, rows }: Year, name: AppName): Visitor {
  const { host, path, eachMs, writing, acknowledged } = APPS[name]
  return new Visitor({
    ...{ name: host, dnsPort: provider.dnsPort, eachMs },
    async ask(address) {
      const [row, at] = [`row-${randomUUID()}`, Date.now()]
      const server = servers.find(one => one.address === address)!
      const { status, body } = await site.visit(`https://${host}${path}`, server, {
        method: 'POST',
        ...writing(row),
      })
      if (status !== acknowledged)
        throw new Error(
          `${status} ${body
            .replaceAll(/<style.*<\/style>|<.*?>|\s+/gs, ' ')
            .trim()
            .slice(0, 80)}`,
        )
      rows[name].set(row, at)
      return 200
    },
  })
}

async function accountOf(year: Year, name: AppName, asked: Asked[]): Promise<Account> {
  const stored = await enter(year, `${APPS[name].list} > ~/rows && grep -c row- ~/rows`).then(() =>
    year.owner.read('../rows'),
  )
  const lost = [...year.rows[name]].filter(([row]) => !stored.includes(row))
  for (const [row] of lost) year.rows[name].delete(row)
  return { asked, failed: asked.filter(({ status }) => status !== 200), lostAt: lost.map(([, at]) => at) }
}

/** `underRequests` runs a step while both apps have visitors, and then counts their requests and rows. */
export async function underRequests(
  year: Year,
  title: string,
  step: (visitors: Visitors) => Promise<unknown>,
): Promise<Record<AppName, Account>> {
  const [beganAt, linesBefore] = [Date.now(), (await linesOf(year)).length]
  const visitors = { reader: visitorOf(year, 'reader'), blog: visitorOf(year, 'blog') }
  const end = () => Promise.all(NAMES.map(name => visitors[name].end()))
  await step(visitors).finally(end)
  const [reader, blog] = await end()
  const lines = [`${title}, ${Math.round((Date.now() - beganAt) / 60_000)} min`]
  const accounts = {
    reader: await accountOf(year, 'reader', reader!),
    blog: await accountOf(year, 'blog', blog!),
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
