import { accountFrom } from '#lib/dns/account.ts'
import { DNS_PATH, type DnsBody, type DnsChange, type DnsPlan } from '#lib/dns/shapes.ts'
import type { Context } from '../../command.ts'
import { mayProceed } from '../../consent.ts'
import { Failure } from '../../io.ts'
import { dnsLines } from '../dns.ts'
import { jsonText, linesText } from '../text.ts'
import type { Appd } from './appd.ts'

/** `dns` runs the command of that name. */
export async function dns(context: Context, appd: Appd): Promise<number> {
  const { flags, words, io } = context
  // The word may be the token, so it is not quoted.
  if (words.length > 0) throw new Failure('dns takes only flags, and the token only from the environment', 2)
  const change = changeOf(context)
  if (Object.keys(change).length === 0) {
    const body = await appd.json<DnsBody>('GET', DNS_PATH)
    io.out(flags.on('json') ? jsonText(body) : linesText(dnsLines(body, Date.now())))
    return body.failure === undefined ? 0 : 1
  }
  const { lines, take } = await appd.lines<DnsPlan>(`${DNS_PATH}/plan`, change)
  if (!(await mayProceed(context, lines, 'Go on?'))) return 0
  if (change.account) io.err('testing whether the token can write\n')
  const body = await appd.lines<DnsBody>(DNS_PATH, { ...change, take })
  const end = body.provider
    ? 'Stored. The records follow within a minute; see fleetctl dns'
    : 'The token is forgotten'
  io.out(flags.on('json') ? jsonText(body) : linesText([end]))
  return 0
}

function changeOf({ flags, io, settings }: Context): DnsChange {
  const [names, take, addresses] = [flags.all('name'), flags.all('take'), flags.all('address')]
  // An unset variable of the shell must not delete a name unnoticed.
  if (names.length > 1 && names.includes(''))
    throw new Failure('one --name is empty; give it a name, or leave it out', 2)
  if (addresses.some(word => !word.includes('='))) throw new Failure('write --address MACHINE=ADDRESS', 2)
  const provider = flags.text('provider')
  const folder = provider === '' ? undefined : settings.connect.ssh.access?.publicAddresses
  return {
    ...(flags.given('provider') && { account: provider === '' ? null : accountFrom(provider, io.env) }),
    ...(folder && { folder }),
    ...(names.length > 0 && { names: names.filter(name => name !== '') }),
    ...(take.length > 0 && { take: Object.fromEntries(take.map(name => [name, []])) }),
    ...(addresses.length > 0 && {
      addresses: Object.fromEntries(addresses.map(word => word.split(/=(.*)/s))),
    }),
  }
}
