import t from 'tap'
import type { UnitBody } from '#lib/fleet/shapes.ts'
import type { ApiReply, ApiTransport } from '../io.ts'
import { ApiClient } from './api.ts'

const OPTIONS = [{ section: 'Service', name: 'ExecStart', value: '/bin/true' }]
const unitsOf = (count: number): UnitBody[] =>
  Array.from({ length: count }, (_, n) => ({ name: `u@${n}.service`, options: OPTIONS }))

/** Returns a client whose server replies with `answer`, and the requests that the server receives. */
function open(answer: (path: string) => ApiReply): {
  client: ApiClient
  asked: [path: string, body: string][]
} {
  const asked: [path: string, body: string][] = []
  const transport = {
    request: async (_method: string, path: string, body = '') => {
      asked.push([path, body])
      return answer(path)
    },
    close: () => {},
  } as Partial<ApiTransport> as ApiTransport
  return { client: new ApiClient(transport), asked }
}

t.test('many units are put by a few requests, each once', async t => {
  const { client, asked } = open(() => ({ status: 204, body: '' }))
  t.ok(await client.putBulk(unitsOf(60)))
  t.equal(asked.length, 3)
  const names = asked.flatMap(([, body]) => (JSON.parse(body) as { units: UnitBody[] }).units)
  t.strictSame(new Set(names.map(({ name }) => name)), new Set(unitsOf(60).map(({ name }) => name)))
  t.equal(names.length, 60)
})

t.test('a server without that way is asked once, and nothing was done', async t => {
  const { client, asked } = open(() => ({ status: 404, body: '' }))
  t.equal(await client.getBulk(['a.service']), undefined)
  t.equal(await client.putBulk(unitsOf(60)), false)
  t.equal(asked.length, 1)
})

t.test('what is refused is told', async t => {
  const body = JSON.stringify({ error: { code: 400, message: 'Unit x: no' } })
  const { client } = open(() => ({ status: 400, body }))
  await t.rejects(client.putBulk(unitsOf(2)), { message: 'googleapi: Error 400: Unit x: no' })
})
