import { once } from 'node:events'
import { createServer } from 'node:http'
import { json } from 'node:stream/consumers'
import t from 'tap'
import { Hook } from './hook.ts'

t.test('a message outlasts an outage; one that is refused or unsent is logged', async t => {
  const statuses = [503, 502, 429, 500, 503, 200, 404]
  const [heard, lines] = [[], []]
  const last = Promise.withResolvers()
  const server = createServer(async (request, response) => {
    heard.push((await json(request)).text)
    if (statuses.length === 0) last.resolve()
    else response.writeHead(statuses.shift()).end()
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  t.teardown(() => server.close().closeAllConnections())
  const hook = new Hook(`http://127.0.0.1:${server.address().port}/`, line => lines.push(line), 1)
  for (const text of ['a', 'b', 'c', 'd']) hook.tell({ at: '', kind: 'stalled', group: 'web', text })
  await last.promise
  hook.close()
  t.strictSame(
    heard,
    [...'aaaaaabc'].map(text => `group web: ${text}`),
  )
  t.strictSame(lines, [
    'web hook: the server answered 404; dropped: group web: b',
    'web hook: the server is stopping; dropped: group web: c',
    'web hook: the server is stopping; dropped: group web: d',
  ])
})
