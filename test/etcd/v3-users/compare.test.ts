// The same requests go to the gateways of the original and of ours, and must get the same answers.

import t, { type Test } from 'tap'
import type { Place } from '../lib/program.ts'
import { b64, must, post, startBoth, TEST_MS } from './members.ts'

/** The third item names the user whose latest token goes with the request, or is a token itself. */
type Step = [path: string, body?: object | string, user?: string]

/** These differ from one cluster, product or moment to the next. */
const VARYING = /^(cluster_id|member_id|raft_term|token|hash|hash_revision|peerURLs|clientURLs)$/
const [a, b, c, d, e, z] = [...'abcdez'].map(b64)
const LEASE = '7587869753155676421'

/** `shapeOf` keeps the order of the fields. Of an error, it keeps the two fields that the original's version has. */
function shapeOf(line: string): string {
  const json = JSON.parse(line, (key, value) => (VARYING.test(key) ? undefined : value))
  const failure = typeof json.error === 'object' ? json.error : json
  return JSON.stringify('code' in failure ? { code: failure.code, message: failure.message } : json)
}

async function play(place: Place, steps: readonly Step[]): Promise<string[]> {
  const tokens = new Map<string, string>()
  const answers: string[] = []
  for (const [path, body, user] of steps) {
    const answer = await post(place, path, body, user && (tokens.get(user) ?? user))
    if (path === 'auth/authenticate' && answer.status === 200)
      tokens.set((body as { name: string }).name, JSON.parse(answer.body).token)
    answers.push(`${answer.status} ${answer.body.split('\n').filter(Boolean).map(shapeOf).join('\n')}`)
  }
  return answers
}

async function compare(t: Test, places: readonly Place[], steps: readonly Step[]): Promise<void> {
  const [theirs, ours] = await Promise.all(places.map(place => play(place, steps)))
  for (const [at, step] of steps.entries())
    t.equal(ours![at], theirs![at], JSON.stringify(step).slice(0, 150))
}

/** `follow` opens a stream, and returns a function that waits for its next line. */
async function follow(t: Test, place: Place, path: string, body: object): Promise<() => Promise<string>> {
  const response = await fetch(`${place.clientUrl}/v3beta/${path}`, {
    method: 'POST',
    body: JSON.stringify(body),
  })
  const reader = response.body!.pipeThrough(new TextDecoderStream()).getReader()
  t.teardown(() => reader.cancel())
  let text = ''
  return async () => {
    while (!text.includes('\n')) {
      const { value } = await reader.read()
      if (value === undefined) throw new Error(`the stream ended after ${text}`)
      text += value
    }
    const line = text.slice(0, text.indexOf('\n'))
    text = text.slice(line.length + 1)
    return shapeOf(line)
  }
}

const KEYS: Step[] = [
  ['kv/put', { key: a, value: b }],
  ['kv/put', { key: a, value: '_-8', prevKv: true, unknown: [1] }],
  ['kv/put', { key: 'Yg', value: null }],
  ['kv/range', { key: a, rangeEnd: z, sort_order: 'DESCEND', sortTarget: 3, limit: '5' }],
  ['kv/range', { key: a, range_end: z, limit: 1, keys_only: true }],
  ['kv/range', { key: a, revision: 99 }],
  ['kv/range', `{"key":"${z}"} and more`],
  ['kv/range', ''],
  ['kv/range', '{'],
  ['kv/range', 'x'],
  ['kv/nope'],
  ['kv/put/'],
  ['kv/put', { key: a, value: 'A'.repeat(3_000_000) }],
  ['kv/put', { key: a, value: 'A'.repeat(2_400_000) }],
  [
    'kv/txn',
    {
      compare: [{ key: c, target: 'CREATE', create_revision: 0 }],
      success: [
        { requestPut: { key: c } },
        { request_range: { key: c } },
        { request_txn: { success: [{ request_delete_range: { key: b, prev_kv: true } }] } },
      ],
    },
  ],
  ['kv/deleterange', { key: c }],
  ['kv/compaction', { revision: 3, physical: true }],
  ['kv/range', { key: a, revision: 2 }],
  ['lease/grant', `{"TTL":600,"ID":${LEASE}}`],
  ['lease/grant', { TTL: 600, ID: LEASE }],
  ['lease/keepalive', `{"ID":${LEASE}}\n{"ID":2}`],
  ['lease/keepalive', ''],
  ['kv/lease/leases'],
  ['lease/timetolive', { ID: 2 }],
  ['lock/lock', { name: d, lease: LEASE }],
  ['lock/unlock', { key: b64(`d/${BigInt(LEASE).toString(16)}`) }],
  ['election/leader', { name: e }],
  ['election/campaign', { name: e, lease: LEASE, value: a }],
  ['election/leader', { name: e }],
  ['election/proclaim', { value: b }],
  ['kv/lease/revoke', { ID: LEASE }],
  ['lease/revoke', { ID: LEASE }],
  ['maintenance/alarm'],
  ['maintenance/hashkv'],
  ['maintenance/defragment'],
]

const perm = (permType: string, key?: string, range_end?: string) => ({
  name: 'r',
  perm: { permType, key, range_end },
})
const login = (name: string, password = 'pw'): Step => ['auth/authenticate', { name, password }]

const USERS: Step[] = [
  ['auth/status'],
  login('root'),
  ['auth/disable'],
  ['auth/enable'],
  ['auth/user/add'],
  ['auth/user/add', { name: 'root', password: 'pw' }],
  ['auth/user/add', { name: 'root', password: 'pw' }],
  ['auth/enable'],
  ['auth/user/grant', { user: 'root', role: 'root' }],
  ['auth/role/get', { role: 'root' }],
  ['auth/user/add', { name: 'ann', password: 'pw' }],
  ['auth/user/add', { name: 'empty' }],
  ['auth/user/add', { name: 'none', options: { no_password: true } }],
  ['auth/user/add', { name: 'long', password: 'x'.repeat(73) }],
  ['auth/user/changepw', { name: 'none', password: 'pw' }],
  ['auth/user/changepw', { name: 'bob', password: 'pw' }],
  ['auth/user/grant', { user: 'ann', role: 'r' }],
  ['auth/role/add'],
  ['auth/role/add', { name: 'r' }],
  ['auth/role/add', { name: 'q' }],
  ['auth/user/grant', { user: 'ann', role: 'r' }],
  ['auth/user/grant', { user: 'ann', role: 'r' }],
  ['auth/role/grant', { name: 'r' }],
  ['auth/role/grant', perm('READ')],
  ['auth/role/grant', perm('READ', c, a)],
  ['auth/role/grant', perm('WRITE', z)],
  ['auth/role/grant', perm('READ', c, e)],
  ['auth/role/grant', perm('READ', a, c)],
  ['auth/role/grant', perm('READWRITE', a, c)],
  ['auth/role/revoke', { role: 'r', key: a }],
  ['kv/range', { key: a }, 'junk'],
  ['auth/status'],
  ['auth/enable'],
  ['auth/enable'],
  ['auth/status'],
  ...[login('root'), login('ann'), login('ann', 'wrong'), login('bob'), login('empty', ''), login('none')],
  ...['root', 'ann', 'junk', undefined].flatMap((user): Step[] =>
    (
      [
        ['auth/status'],
        ['auth/user/list'],
        ['auth/role/list'],
        ['auth/user/get', { name: 'ann' }],
        ['auth/user/get', { name: 'bob' }],
        ['auth/role/get', { role: 'r' }],
        ['auth/role/get', { role: 'q' }],
        ['auth/user/delete', { name: 'root' }],
        ['auth/user/revoke', { name: 'root', role: 'root' }],
        ['auth/role/delete', { role: 'root' }],
        ['kv/range', { key: b, range_end: d }],
        ['kv/range', { key: b, range_end: b64('\0') }],
        ['kv/range', { key: z, serializable: true }],
        ['kv/put', { key: a, value: b }],
        ['kv/put', { key: c }],
        ['kv/put', { key: z }],
        ['kv/put', { key: z, prev_kv: true }],
        ['kv/deleterange', { key: b, range_end: d }],
        ['kv/txn', { compare: [{ key: z }] }],
        ['kv/txn', { success: [{ request_put: { key: b } }], failure: [{ request_put: { key: e } }] }],
        ['kv/txn', { compare: [{ key: d }], success: [{ request_put: { key: b } }] }],
      ] as Step[]
    ).map(([path, body = {}]) => (user === undefined ? [path, body] : [path, body, user])),
  ),
  ['lease/grant', { ID: 5, TTL: 600 }, 'ann'],
  ['kv/put', { key: a, lease: 5 }, 'ann'],
  ['kv/put', { key: e, lease: 5 }, 'root'],
  ['kv/put', { key: b, lease: 5 }, 'ann'],
  ['lease/timetolive', { ID: 5, keys: true }, 'ann'],
  ['lease/revoke', { ID: 5 }, 'ann'],
  ['lease/revoke', { ID: 5 }, 'root'],
  ['auth/role/delete', { role: 'r' }, 'root'],
  ['auth/user/get', { name: 'ann' }, 'ann'],
  ['kv/put', { key: a }, 'ann'],
  ['auth/user/changepw', { name: 'ann', password: 'new' }, 'ann'],
  ['auth/user/changepw', { name: 'ann', password: 'new' }, 'root'],
  ['auth/user/get', { name: 'ann' }, 'ann'],
  ...[login('ann'), login('ann', 'new')],
  ['auth/user/changepw', { name: 'empty' }, 'root'],
  login('empty', ''),
  ['auth/user/delete', { name: 'ann' }, 'root'],
  ['kv/range', { key: a }, 'ann'],
  ['auth/disable', {}, 'root'],
  ['auth/status'],
]

t.setTimeout(TEST_MS)

t.test('the original and ours', { timeout: TEST_MS }, async t => {
  const places = await startBoth(t)
  await t.test('keys, leases, locks and bad input', t => compare(t, places, KEYS))

  await t.test('each message of a watch arrives when it happens', async t => {
    const lines = []
    for (const place of places) {
      const next = await follow(t, place, 'watch', { create_request: { key: d, prev_kv: true } })
      const seen = [await next()]
      for (const path of ['kv/put', 'kv/deleterange']) {
        await must(place, path, { key: d, value: a })
        seen.push(await next())
      }
      lines.push(seen)
    }
    t.strictSame(lines[1], lines[0])
    t.match(lines[1]![2], '"type":"DELETE"')
  })

  await t.test('users and roles', t => compare(t, places, USERS))
})
