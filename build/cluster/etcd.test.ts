// The changes of etcd's members that could cost its majority or its data, and the facts that they rest on.

import t from 'tap'
import { printed } from '../../test/lib/servers/reports.ts'
import { describeStep, etcdSettings, nextStep } from './etcd.ts'
import { newest } from './lineage.ts'
import { isUnfounded, readSurvey } from './survey.ts'

/**
 * `stepOf` takes a word for each of the machines a, b, c and d: `member`, `learner` or `proxy`. After a colon follows
 * `dead`, `stopped`, `apart` for one without a majority, or `unset` for a learner that still has a proxy's settings.
 */
function stepOf(words, leaving) {
  const all = words.split(' ').map((word, at) => {
    const [role, state] = word.split(':')
    return { name: 'abcd'[at], address: `203.0.113.${at + 1}`, role, state }
  })
  const peers = all.filter(({ role }) => role !== 'proxy')
  const nodes = all.map(({ name, address, role, state }) => {
    const settings = etcdSettings(
      role === 'proxy' || state === 'unset' ? 'proxy' : 'member',
      { name, address },
      peers,
      'token',
    )
    const seen = { settings, isRunning: state !== 'stopped', hasMajority: state === undefined }
    return { name, address, ...(state !== 'dead' && { seen }) }
  })
  const members = peers.map(({ name, address, role }) => ({
    id: name,
    name,
    address,
    isLearner: role === 'learner',
  }))
  const step = nextStep({ members, nodes, leaving, token: 'token' })
  if (step.kind === 'done' || step.kind === 'wait') return step.kind
  return `${describeStep(step)}${step.empties ? ', empty' : ''}`
}

t.test('a member comes or goes only while all others are well', async t => {
  const cases = [
    ['member proxy proxy', undefined, 'adding b as a learner'],
    ['member proxy', undefined, 'done'],
    ['member proxy proxy:dead', undefined, 'done'],
    ['member member:dead proxy', undefined, 'wait'],
    ['member member:apart proxy', undefined, 'wait'],
    ['member member', undefined, 'removing b'],
    ['member:apart member', undefined, 'wait'],
    ['member member member member', undefined, 'done'],
    ['member member member', 'c', 'removing c'],
    ['member member member:dead', 'c', 'removing c'],
    ['member member:apart member', 'c', 'wait'],
    ['member proxy', 'a', 'adding b as a learner'],
    ['member proxy:dead', 'a', 'wait'],
    ['member learner proxy', undefined, 'promoting b'],
    ['member learner:dead proxy', undefined, 'removing b'],
    ['member learner proxy', 'b', 'removing b'],
    ['member learner:unset proxy', undefined, 'starting b as a member, empty'],
    ['member learner:stopped proxy', undefined, 'starting b as a member'],
    ['member member member:stopped', undefined, 'done'],
    ['member proxy:stopped', undefined, 'starting b as a proxy, empty'],
  ]
  for (const [words, leaving, step] of cases)
    t.equal(stepOf(words, leaving), step, `${words}, without ${leaving}`)
})

t.test('a majority takes both a read with one, and the list of members', async t => {
  const members = { members: [{ ID: '1', peerURLs: ['http://203.0.113.1:2380'] }] }
  const has = sections => readSurvey(printed(sections)).etcd.hasMajority
  t.strictSame(
    [
      { lock: { errorCode: 100 }, members },
      { lock: { errorCode: 100 } },
      { lock: { errorCode: 300 }, members },
      { members },
    ].map(has),
    [true, false, false, false],
  )
})

t.test('any trace of a cluster keeps etcd from being founded, and the newest record counts', async t => {
  const isBlank = sections => isUnfounded([{ seen: readSurvey(printed(sections)) }], [])
  t.strictSame([{}, { settings: 'ETCD_NAME=a' }, { record: { serial: 1, files: {} } }].map(isBlank), [
    true,
    false,
    false,
  ])
  t.equal(newest([{ serial: 1 }, undefined, { serial: 3 }, { serial: 2 }]).serial, 3)
})
