import t from 'tap'
import { setUpServer } from '../../test/lib/update/server.ts'
import { makeToken } from './host/tokens.ts'
import { DEFAULT_POLICY } from './rollout/model.ts'

t.test('PATCH changes the rules that it names, and keeps the others', async t => {
  const { api, ask, restart, server } = await setUpServer(t)
  await ask('m1')
  const patch = (body, more) => api('groups/stable/policy', { method: 'PATCH', body, ...more })
  const policy = async () => (await api('groups/stable/policy')).body
  const window = { days: [1, 2], from: '09:00', to: '16:00', timeZone: 'UTC' }
  for (const body of [{ concurrentMax: 3 }, { window }, { window: { days: [5] }, limit: { failures: 9 } }])
    t.equal((await patch(body)).status, 200)
  await restart()
  const changed = {
    ...DEFAULT_POLICY,
    limit: { failures: 9, ratio: 0.05 },
    window: { ...window, days: [5] },
    concurrentMax: 3,
  }
  t.strictSame(await policy(), changed)
  for (const [body, error] of [
    [{ concurentMax: null }, /did you mean "concurrentMax"/],
    [{ silentMinutes: 90, limit: { failure: 1 } }, /limit: unknown key "failure"/],
    [{ periodLimit: { machines: 1 } }, /minutes is missing/],
    [{ concurrentMax: 0 }, /concurrentMax must be/],
    ['[]', /must be an object/],
  ])
    t.match(await patch(body), { status: 400, body: { error } }, String(error))
  const viewer = await makeToken(server().state.store.database, 'bob', 'viewer')
  t.equal((await patch({ concurrentMax: 1 }, { token: viewer })).status, 403)
  t.strictSame(await policy(), changed)
  await patch({ concurrentMax: null, window: null, limit: null })
  t.strictSame(await policy(), DEFAULT_POLICY)
})
