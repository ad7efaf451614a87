// The lookups that take more than a path and a selector.

import { UserError } from '#lib/errors.ts'
import { keyProblem } from '../../cloudconfig/sshkey.ts'
import type { Metadata } from '../../metadata/metadata.ts'
import { askEc2 } from '../ec2.ts'
import type { Message, Session } from './cloud.ts'
import { askDocument, askText, base64, data, field, optional, select, selectTexts } from './lookups.ts'
import { hostOf, isTrue, keyOfTag, macOf } from './spellings.ts'

export const GCE_INSTANCE = 'computeMetadata/v1/instance'
const GCE_PROJECT = 'computeMetadata/v1/project'
export const AZURE_NETWORK = 'metadata/instance/network?api-version=2021-02-01'
export const AZURE_PRIVATE = field(AZURE_NETWORK, 'interface.0.*.ipAddress.*.privateIpAddress')
const AZURE_BALANCER = { ...optional('metadata/loadbalancer?api-version=2020-10-01'), isLenient: true }
export const SCALEWAY = 'conf?format=json'
const GOAL_STATE = 'machine/?comp=goalstate'

/** Asks an EC2-style service for everything but the user data. */
export async function ec2Metadata(session: Session): Promise<{ metadata: Metadata; problems: string[] }> {
  const questions = askEc2(session.warn)
  let step = questions.next()
  while (!step.done) step = questions.next(await askText(session, optional(step.value)))
  return step.value
}

/** EC2 lists the keys, and gives each at a path of its own. */
export async function ec2Keys(session: Session): Promise<string[]> {
  const { metadata, problems } = await ec2Metadata(session)
  if (metadata.keys.length === 0 && problems.length > 0) throw new UserError(problems[0]!)
  return metadata.keys
}

/** EC2 appends further search domains to the name. */
export async function ec2Hostname(session: Session): Promise<string[]> {
  const { hostname } = (await ec2Metadata(session)).metadata
  return hostname === undefined ? [] : [hostname]
}

/** GCE's attributes are text, so another attribute says how the user data is encoded. */
export async function gceUserData(session: Session): Promise<Uint8Array> {
  const plain = data(`${GCE_INSTANCE}/attributes/user-data`)
  const encoding = await askText(session, optional(`${GCE_INSTANCE}/attributes/user-data-encoding`))
  return await (encoding === 'base64' ? base64(plain) : plain)(session)
}

/** GCE has lines `USER:KEY` for the instance and for its project. */
export async function gceKeys(session: Session): Promise<string[]> {
  const attribute = (owner: string, name: string) => askText(session, optional(`${owner}/attributes/${name}`))
  const own = await attribute(GCE_INSTANCE, 'ssh-keys')
  const isBlocked = isTrue(await attribute(GCE_INSTANCE, 'block-project-ssh-keys'))
  const lines = `${own}\n${isBlocked ? '' : await attribute(GCE_PROJECT, 'ssh-keys')}`.split('\n')
  return lines.flatMap(line => withExpiry(line.trim().replace(/^[^\s:]+:\s*/, ''), session.nowMs))
}

/** Keys are read only at boot, so sshd is told when one expires. */
function withExpiry(key: string, nowMs: number): string[] {
  const date = key.includes(' google-ssh ') ? /"expireOn"\s*:\s*"([^"]*)"/.exec(key)?.[1] : undefined
  if (date === undefined) return [key]
  const endMs = Date.parse(date)
  if (Number.isNaN(endMs) || endMs <= nowMs) return []
  return [`expiry-time="${new Date(endMs).toISOString().replace(/[-:T]|\.\d+/g, '')}" ${key}`]
}

/** Scaleway has the keys of the project, and those in the machine's tags. */
export async function scalewayKeys(session: Session): Promise<string[]> {
  const keys = await field(SCALEWAY, 'ssh_public_keys.*.key')(session)
  const tags = await field(SCALEWAY, 'tags.*')(session)
  for (const key of tags.flatMap(tag => keyOfTag(tag) ?? [])) {
    // A tag is typed by a person, so a wrong one does not mean that the service has failed.
    const problem = keyProblem(key)
    if (problem === undefined) keys.push(key)
    else session.warn(`a tag AUTHORIZED_KEY ${problem}; it is ignored`)
  }
  return keys
}

/** Scaleway names only the card of a private network. Its address comes by DHCP. */
export async function scalewayLease(session: Session): Promise<string[]> {
  const mac = macOf((await field(SCALEWAY, 'private_nics.0.mac_address')(session))[0])
  if (mac === undefined) return []
  const address = await session.leaseOf?.(mac)
  if (address !== undefined) return [address]
  session.warn(
    `the private interface ${mac} has no IPv4 address, so $private_ipv4 is the public one; turn on DHCP in its network`,
  )
  return []
}

/**
 * Azure lists a public address of the Standard SKU as a load balancer's, even if there is none. Only those of the first
 * card count. The addresses in its rules are shared with other machines.
 */
export async function azureStandardAddresses(session: Session): Promise<string[]> {
  const own = await AZURE_PRIVATE(session)
  return select(await askDocument(session, AZURE_BALANCER), 'loadbalancer.publicIpAddresses.*')
    .filter(pair => own.includes(hostOf(selectTexts(pair, 'privateIpAddress')[0]) ?? ''))
    .flatMap(pair => selectTexts(pair, 'frontendIpAddress'))
}

/** Azure's health report repeats three values of the goal state. The pattern admits nothing that XML must escape. */
export async function azureHealth(session: Session): Promise<Message> {
  const goal = await askText(session, GOAL_STATE)
  const copy = (name: string, as = name) => {
    const value = new RegExp(`<${name}>([^<>&]{1,512})</${name}>`).exec(goal)?.[1]
    if (value === undefined) throw new UserError(`${GOAL_STATE}: the answer has no ${name}`)
    return `<${as}>${value.trim()}</${as}>`
  }
  const body = [
    '<?xml version="1.0" encoding="utf-8"?>',
    `<Health>${copy('Incarnation', 'GoalStateIncarnation')}<Container>${copy('ContainerId')}`,
    `<RoleInstanceList><Role>${copy('InstanceId')}<Health><State>Ready</State></Health></Role></RoleInstanceList>`,
    '</Container></Health>',
  ].join('')
  return { method: 'POST', path: 'machine/?comp=health', type: 'text/xml; charset=utf-8', body }
}
