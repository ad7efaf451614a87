import { create } from '@bufbuild/protobuf'
import { Cluster } from '#lib/etcd/v3/generated/cluster_pb.js'
import {
  AlarmRequest_AlarmAction as Action,
  AlarmResponseSchema,
  Maintenance,
} from '#lib/etcd/v3/generated/maintenance_pb.js'
import { boolFlag, textFlag } from '../../../command.ts'
import { badArguments, describe, EXIT, fail } from '../../exit.ts'
import { isSerializable, parseId } from '../../requests.ts'
import { parseInteger } from '../../text.ts'
import { addedView, alarmsView, memberChange, membersView } from '../../views/cluster.ts'
import { messageView } from '../../views/view.ts'
import type { Call, Command } from '../call.ts'

const PEER_URLS = textFlag('peer-urls', 'peer URLs of the member, separated by commas')

export const MEMBER_COMMANDS: Command = {
  name: 'member',
  usage: 'list, add, promote, update and remove members',
  commands: [
    {
      name: 'list',
      usage: 'list the members: id, status, name, peer URLs, client URLs, is learner',
      flags: [
        {
          ...textFlag('consistency', 'l: linearizable; s: serializable, which needs no quorum'),
          default: 'l',
        },
      ],
      run: async call =>
        await call.show(
          membersView(
            await call.ask(Cluster.method.memberList, { linearizable: !isSerializable(call.flags) }),
          ),
        ),
    },
    {
      name: 'add',
      usage: 'add a member',
      operands: '<name>',
      flags: [PEER_URLS, boolFlag('learner', 'add it without a vote, until it is promoted')],
      run: add,
    },
    {
      name: 'promote',
      usage: 'give a learner its vote',
      operands: '<memberID>',
      run: call => change(call, Cluster.method.memberPromote, 'promoted in'),
    },
    {
      name: 'update',
      usage: 'change the peer URLs of a member',
      operands: '<memberID>',
      flags: [PEER_URLS],
      run: update,
    },
    {
      name: 'remove',
      usage: 'remove a member permanently',
      operands: '<memberID>',
      run: call => change(call, Cluster.method.memberRemove, 'removed from'),
    },
  ],
}

export const MOVE_LEADER_COMMAND: Command = {
  name: 'move-leader',
  usage: 'make another member the leader; the endpoints must include the present one',
  operands: '<memberID>',
  run: moveLeader,
}

export const ALARM_COMMANDS: Command = {
  name: 'alarm',
  usage: 'list and disarm alarms',
  commands: [
    { name: 'list', usage: 'list the alarms', run: listAlarms },
    { name: 'disarm', usage: 'disarm all alarms', run: disarm },
  ],
}

async function add(call: Call): Promise<void> {
  const [name, ...more] = call.operands('member name not provided', 1, Infinity)
  if (more.length > 0) {
    const url = more.find(word => /^http/i.test(word))
    throw badArguments(`too many arguments${url === undefined ? '' : `, did you mean --peer-urls=${url}`}`)
  }
  const request = { peerURLs: peerUrlsOf(call), isLearner: call.flags.on('learner') }
  await call.show(addedView(name!, await call.ask(Cluster.method.memberAdd, request)))
}

async function update(call: Call): Promise<void> {
  const ID = idOf(call)
  const method = Cluster.method.memberUpdate
  const response = await call.ask(method, { ID, peerURLs: peerUrlsOf(call) })
  await call.show(
    messageView(method.output, response, { simple: () => [memberChange(ID, 'updated in', response.header)] }),
  )
}

async function change(
  call: Call,
  method: typeof Cluster.method.memberRemove | typeof Cluster.method.memberPromote,
  words: string,
): Promise<void> {
  const ID = idOf(call)
  const response = await call.ask<typeof method.input, typeof method.output>(method, { ID })
  await call.show(
    messageView(method.output, response, { simple: () => [memberChange(ID, words, response.header)] }),
  )
}

function idOf(call: Call): bigint {
  return parseId(call.operands('member ID is not provided', 1)[0]!, 'member ID arg', 'Uint')
}

function peerUrlsOf({ flags }: Call): string[] {
  if (flags.text('peer-urls') === '') throw badArguments('member peer urls not provided')
  const urls = flags.text('peer-urls').split(',')
  const wrong = urls.find(url => !/^(http|unix)s?:/.test(url.trim()))
  if (wrong !== undefined) throw fail(EXIT.error, `URL scheme must be http, https, unix, or unixs: ${wrong}`)
  return urls
}

async function moveLeader(call: Call): Promise<void> {
  const [word] = call.operands('move-leader command needs 1 argument', 1)
  let targetID: bigint
  try {
    targetID = parseInteger(word!, 16, 'Uint')
  } catch (error) {
    throw fail(EXIT.badArguments, error)
  }
  await call.client()
  const { endpoints } = await call.options()
  for (const endpoint of endpoints) {
    const client = await call.connect({ endpoints: [endpoint], failsFast: endpoints.length > 1 })
    const status = await client.call(Maintenance.method.status, {}).catch(error => {
      if (endpoints.length === 1) throw error
      call.warn(`${endpoint}: ${describe(error)}`)
    })
    if (!status || status.leader !== status.header?.memberId) continue
    const method = Maintenance.method.moveLeader
    const line = `Leadership transferred from ${status.leader.toString(16)} to ${targetID.toString(16)}`
    return await call.show(
      messageView(method.output, await client.call(method, { targetID }), { simple: () => [line] }),
    )
  }
  throw badArguments(`no leader endpoint given at [${endpoints.join(' ')}]`)
}

async function listAlarms(call: Call): Promise<void> {
  call.operands('alarm list command accepts no arguments', 0)
  await call.show(
    alarmsView(await (await call.client()).call(Maintenance.method.alarm, {}, { isRepeatable: true })),
  )
}

async function disarm(call: Call): Promise<void> {
  call.operands('alarm disarm command accepts no arguments', 0)
  const disarmed = create(AlarmResponseSchema)
  for (const { memberID, alarm } of (await call.ask(Maintenance.method.alarm, {})).alarms) {
    const { alarms } = await call.ask(Maintenance.method.alarm, {
      action: Action.DEACTIVATE,
      memberID,
      alarm,
    })
    disarmed.alarms.push(...alarms)
  }
  await call.show(alarmsView(disarmed))
}
