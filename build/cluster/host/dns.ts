// The commands' part in DNS that follows the machines: the token, the addresses, and the wait after a deploy.

import type { AppsBody } from '#lib/apps/shapes.ts'
import { accountFrom } from '#lib/dns/account.ts'
import { openProvider } from '#lib/dns/host/open.ts'
import { tryWriting, zonesFor } from '#lib/dns/zones.ts'
import { describeFailure } from '#lib/errors.ts'
import { printable } from '#lib/printable.ts'
import { hostState } from '../dns.ts'
import { jsonOf } from '../script.ts'
import { APPS, addressesScript } from '../scripts/members.ts'
import { installed, type Settings } from '../settings.ts'
import { type Surveyed, speakerOf } from '../survey.ts'
import { firstToAnswer } from './reach.ts'
import { type PollResult, type Session, shown, until } from './session.ts'

/** The order of a wildcard may take twelve minutes. */
const CERTIFICATES_MS_MAX = 15 * 60_000

/** `whyNoDns` tests the token from this computer, for these hosts. A dry run only reads. */
export async function whyNoDns(word: string, hosts: readonly string[], isDryRun: boolean): Promise<string[]> {
  try {
    const account = accountFrom(word, process.env)
    using provider = openProvider(account)
    const zones = await zonesFor(account, provider, hosts)
    if (!isDryRun) await tryWriting(account, provider, zones, hosts)
    return []
  } catch (error) {
    const why = describeFailure(error)
    if (why === undefined) throw error
    return [`--dns: ${why}`]
  }
}

/** `updateDnsAddresses` tells DNS the machines' addresses. Call it before `record`, after which a command counts as done. */
export async function updateDnsAddresses(
  { reach, folder, progress }: Session,
  cluster: readonly Surveyed[],
  settings: Settings = folder.settings,
): Promise<void> {
  const etcdHost = speakerOf(cluster)
  if (etcdHost === undefined) return
  const why = printable(await (await reach.machine(etcdHost.machine)).run(addressesScript(settings))).trim()
  if (why !== '')
    progress.note(
      `DNS may lack a change of the addresses: ${why}. Check \`orlop dns\`, and correct it by --address`,
    )
}

/** `awaitHosts` returns a line for each host that the cluster's DNS has, when nothing more will happen by itself soon. */
export async function awaitHosts(session: Session, hosts: readonly string[]): Promise<Map<string, string>> {
  const shell = await session.reach.machine(await firstToAnswer(session, installed(session.folder.settings)))
  const lines = new Map<string, string>()
  const poll = async (): Promise<PollResult<undefined>> => {
    const listing = jsonOf<AppsBody>(await shell.run(APPS)) ?? {}
    const states = hosts.map(host => [host, hostState(listing, host)] as const)
    lines.clear()
    for (const [host, state] of states) if (state !== undefined) lines.set(host, state.line)
    const [, waiting] = states.find(([, state]) => state?.kind === 'waits') ?? []
    return waiting === undefined ? { value: undefined } : { why: waiting.line }
  }
  // The cluster goes on by itself, so the end of the wait is no failure of the command.
  const late = new Error('late')
  await shown(session, 'Waiting for DNS and certificates', () =>
    until(session, CERTIFICATES_MS_MAX, poll, () => late).catch(error =>
      error === late ? undefined : Promise.reject(error),
    ),
  )
  return lines
}
