// The machine with the data is lost, and then the whole cluster with the owner's computer.

import { cp } from 'node:fs/promises'
import { join } from 'node:path'
import type { Test } from 'tap'
import type { BackupsBody } from '#lib/apps/backup/shapes.ts'
import { failuresOf } from '../../apps/lib/dns/visitor.ts'
import { typed } from '../../lib/manual.ts'
import { rentServer } from '../builder/scene.ts'
import { Operator } from '../servers/lib/operator.ts'
import { APPS, type AppName, psql, WITH_DATA } from './apps.ts'
import { HOME, untilProtected, untilServed } from './first-day.ts'
import { enter, output, told } from './owner.ts'
import { SERVER_MIB, SIZES_MIB, type Year } from './scene.ts'
import { nothingIsLost, underRequests, untilAnswered } from './visitors.ts'

/** The clocks of an emulated machine and of its host differ by up to this much. */
const SKEW_MS = 3_000
const DAY_MS = 86_400_000
const CHECK_INDEXES = `create extension amcheck; select count(bt_index_parent_check(indexrelid, true)::text)
  from pg_stat_user_indexes join pg_class c on c.oid = indexrelid join pg_am a on a.oid = relam where amname = 'btree'`

/** `timeIn` returns the last instant at which a clock showed the time that follows these words. */
function timeIn(text: string, words: string): number {
  const [, time] = new RegExp(`${words} (\\d\\d:\\d\\d(?::\\d\\d)?) UTC`).exec(text)!
  const at = Date.parse(`${new Date().toISOString().slice(0, 10)}T${time}Z`)
  return at > Date.now() ? at - DAY_MS : at
}

function hasRowsUntil(t: Test, name: string, lostAt: readonly number[], at: number): void {
  t.strictSame(
    lostAt.filter(one => one < at - SKEW_MS),
    [],
    `${name} has all rows up to the time that its owner was told`,
  )
}

/** `areSound` has each database read its tables and indexes. */
export async function areSound(t: Test, year: Year): Promise<void> {
  t.match(await enter(year, psql(CHECK_INDEXES)), /^[1-9]\d+$/m)
  t.match(
    await enter(year, `orlop exec -T blog db mariadb -Ne 'check table notes.wp_comments extended'`),
    /wp_comments\s+check\s+status\s+OK$/,
  )
}

/** `deathOfHome` cuts the power of the machine with all data, and checks the messages against the rows. */
export async function deathOfHome(t: Test, year: Year): Promise<void> {
  await untilProtected(year)
  const messages = { reader: '', blog: '' }
  let [diedAt, servedAt] = [0, 0]
  const accounts = await underRequests(year, 'the death of the home', async visitors => {
    await untilAnswered(visitors)
    await year.living.splice(1, 1)[0]!.powerOff()
    diedAt = Date.now()
    const unreachable = await told(year, new RegExp(`^${HOME} has been unreachable since `))
    t.ok(Math.abs(timeIn(unreachable, 'since') - diedAt) < 3 * 60_000, unreachable)
    for (const name of WITH_DATA)
      messages[name] = await told(year, new RegExp(`^${name} has failed over from ${HOME} to `))
    await untilServed(year)
    servedAt = Date.now()
    await untilAnswered(visitors)
  })
  for (const [name, { failed }] of Object.entries(accounts)) {
    t.comment(
      `${name}: the last request that failed began ${Math.round((Math.max(...failed.map(({ at }) => at)) - diedAt) / 1000)} s after the death`,
    )
    t.strictSame(failuresOf(failed.filter(({ at }) => at > servedAt)), [], `${name} serves since the message`)
  }
  const logAt = timeIn(messages.reader, 'PostgreSQL data is of')
  t.ok(diedAt - logAt < 10_000, `PostgreSQL is of ${(diedAt - logAt) / 1000} s before the death`)
  hasRowsUntil(t, 'reader', accounts.reader.lostAt, logAt)
  hasRowsUntil(t, 'blog', accounts.blog.lostAt, timeIn(messages.blog, 'Its data is of'))
  await areSound(t, year)
}

/** `replacement` follows `deathOfHome`: the owner removes the dead machine, and adds a new server. */
export async function replacement(t: Test, year: Year): Promise<void> {
  const accounts = await underRequests(year, 'the machine is replaced', async visitors => {
    await enter(year, typed('production.md', 'orlop cluster remove'))
    const server = await rentServer(year.site, year.owner, SERVER_MIB)
    year.servers.push(server)
    await server.untilLogin()
    t.match(await enter(year, typed('production.md', 'orlop cluster add')), 'The cluster has 3 machines')
    year.living.push(server)
    await told(year, new RegExp(`^Resolved: ${HOME} is unreachable`))
    await untilServed(year)
    await untilAnswered(visitors)
  })
  nothingIsLost(t, accounts)
  await enter(year, 'orlop backups')
}

/** `recovery` turns all machines off. Somebody who has only the recovery kit then makes a new cluster. */
export async function recovery(t: Test, year: Year): Promise<void> {
  const { site, debian, owner: former, living } = year
  let backups: BackupsBody
  const accounts = await underRequests(year, 'the whole cluster is lost, and recovered', async visitors => {
    await untilAnswered(visitors)
    backups = JSON.parse(await output(year, 'orlop backups --json'))
    for (const server of living.splice(0)) await server.powerOff()

    year.owner = await Operator.open(site, 'heir', former.command)
    Object.assign(year.owner.env, debian.variables())
    await year.owner.write(year.firstFiles)
    await cp(join(former.user.home, 'reader.kit'), join(year.owner.folder, 'reader.kit'))
    for (const mib of SIZES_MIB) living.push(await rentServer(site, year.owner, mib))
    year.servers.push(...living)
    for (const server of living) await server.untilLogin()
    await enter(year, `orlop cluster create --quick ${living.map(({ dest }) => dest).join(' ')}`)
    await enter(year, 'orlop recover shop.kit')
    for (const { host } of Object.values(APPS))
      await enter(year, typed('dns.md', 'orlop dns --take'), { 'shop.example.com': host })
    await untilServed(year)
    await untilAnswered(visitors)
  })
  for (const { name, offsite } of backups!.apps)
    hasRowsUntil(t, name, accounts[name as AppName].lostAt, offsite!.at)
  const { headers } = await site.visit(`https://${APPS.blog.host}/`, living[0]!)
  t.ok(headers['x-image'], "WordPress's files are back")
  t.equal(year.authority.issued, 3, 'the certificates are those of the first day')
}
