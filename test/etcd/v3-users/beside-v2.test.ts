// The users of either API keep strangers from taking the cluster through the other one.

import { execFile } from 'node:child_process'
import { promisify } from 'node:util'
import t from 'tap'
import { ROUTES } from '../../../daemons/etcd/gateway/routes.ts'
import { findOriginalsV3 } from '../../compat/lib/programs.ts'
import { ownFolder, Place } from '../lib/program.ts'
import { b64, CHEAP, enableAuth, logIn, must, outcome, post, serving, TEST_MS } from './members.ts'

/** Every method gets past its checks of the request with these fields. */
const ANY_REQUEST = {
  key: b64('a'),
  peerURLs: ['http://127.0.0.1:1'],
  leader: { key: b64('a') },
  create_request: { key: b64('a') },
}

t.setTimeout(TEST_MS)

t.test('each table guards the other API', { timeout: TEST_MS }, async t => {
  const place = new Place('m', await ownFolder(t))
  place.start(t, ['--initial-cluster', place.entry, ...CHEAP])
  await serving(place)
  const v2 = async (method: string, path: string, body?: object, user?: string): Promise<number> => {
    const headers = {
      'Content-Type': 'application/json',
      ...(user && { Authorization: `Basic ${b64(user)}` }),
    }
    const url = `${place.clientUrl}/v2/${path}`
    const response = await fetch(url, { method, headers, body: body ? JSON.stringify(body) : null })
    await response.text()
    return response.status
  }
  const { etcdctl } = await findOriginalsV3()
  const ctl = async (user: string, ...words: string[]): Promise<string> => {
    const flags = ['--endpoints', place.clientUrl, '--user', user, '--dial-timeout', '30s']
    return (await promisify(execFile)(etcdctl, [...flags, ...words], { env: {} })).stdout
  }

  await t.test("v3's users guard v2's members and users, but not its keys", async t => {
    await enableAuth(place)
    const [{ id = '', peerURLs = [] } = {}] = await place.members()
    const statuses = []
    for (const user of [undefined, 'ann:pw', 'root:wrong', 'root:pw'])
      statuses.push([
        await v2('PUT', `members/${id}`, { peerURLs }, user),
        await v2('PUT', 'auth/users/root', { user: 'root', password: 'two' }, user),
      ])
    t.strictSame(statuses, [...Array(3).fill([401, 401]), [204, 201]])
    t.strictSame([await place.set('/open', 'yes'), await v2('GET', 'auth/users')], [201, 200])
    await v2('PUT', 'auth/users/bob', { user: 'bob', password: 'two' }, 'root:pw')
    t.equal(await v2('PUT', 'auth/enable', undefined, 'root:pw'), 200)
    t.equal(await v2('DELETE', 'auth/users/bob', undefined, 'root:pw'), 401, 'with both on, each has its own')
    await must(place, 'auth/disable', {}, await logIn(place, 'root'))
  })

  await t.test("v2's users guard all of v3 but the status and the list of members", async t => {
    const open = []
    for (const path of ROUTES.keys()) {
      if (path === 'watch') continue
      if (!(await post(place, path, ANY_REQUEST)).body.includes('user name is empty')) open.push(path)
    }
    t.strictSame(open, ['cluster/member/list', 'maintenance/status', 'auth/authenticate'])
    const watch = await fetch(`${place.clientUrl}/v3/watch`, {
      method: 'POST',
      body: JSON.stringify(ANY_REQUEST),
    })
    const reader = watch.body!.pipeThrough(new TextDecoderStream()).getReader()
    t.match((await reader.read()).value, /"canceled":true.*user name is empty/)
    await reader.cancel()

    const logInAs = (name: string, password: string) =>
      outcome(place, 'auth/authenticate', { name, password })
    t.match(await logInAs('root', 'pw'), /^authentication failed/, "v3's password does not count")
    t.equal(await logInAs('bob', 'two'), 'permission denied')
    t.equal(await ctl('root:two', 'put', 'a', 'b'), 'OK\n')
    t.equal(await ctl('root:two', 'auth', 'enable'), 'Authentication Enabled\n')
    t.equal(await ctl('ann:pw', 'get', 'a'), 'a\nb\n')
  })
})
