// The lookups that take more than a path and a selector.

import { UserError } from '#lib/errors.ts'
import type { Metadata } from '../../metadata/metadata.ts'
import { askEc2 } from '../ec2.ts'
import type { Message, Session } from './cloud.ts'
import { askText, base64, data, optional } from './lookups.ts'

export const GCE_INSTANCE = 'computeMetadata/v1/instance'
const GCE_PROJECT = 'computeMetadata/v1/project'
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
  const isBlocked = /^(true|1|y|yes)$/i.test(await attribute(GCE_INSTANCE, 'block-project-ssh-keys'))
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
