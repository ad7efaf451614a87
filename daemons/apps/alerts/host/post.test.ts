import { once } from 'node:events'
import { readFile } from 'node:fs/promises'
import { createServer } from 'node:http'
import { json } from 'node:stream/consumers'
import t from 'tap'
import { postOf, testPost } from '../message.ts'
import { hookOf } from '../settings.ts'
import { send } from './post.ts'

const PAGE = new URL('../../../../docs/alerts.md', import.meta.url)

// Telegram's server joins the parameters of the query and of a JSON body, and ignores those that a method lacks.
t.test("the manual's URL for Telegram gets the parameters of sendMessage", async t => {
  const posts = []
  const server = createServer(async (request, response) => {
    const { method, url, headers } = request
    posts.push({ method, url, type: headers['content-type'], body: await json(request) })
    response.end('{"ok":true}')
  }).listen(0, '127.0.0.1')
  await once(server, 'listening')
  t.teardown(() => server.close())
  const [, written] = /'(json\+https:\/\/api\.telegram\.org\/\S+)'/.exec(await readFile(PAGE, 'utf8'))
  const hook = hookOf(written.replace('TOKEN', '123456:AB-c_d').replace('CHAT', '-1001234'))
  t.equal(hook.host, 'api.telegram.org', 'the token is not shown')
  const { pathname, search } = new URL(hook.url)
  const local = { ...hook, url: `http://127.0.0.1:${server.address().port}${pathname}${search}` }

  const notice = { key: 'k', level: 'bad', what: 'a_b: <web> is down', why: 'x'.repeat(300), since: 0 }
  const outbox = { changes: Array(50).fill({ kind: 'opened', notice }), dropped: 0 }
  for (const post of [testPost(hook.kind, 'shop', 'core-01'), postOf(hook.kind, 'shop', outbox, 0)])
    t.equal(await send(local, post), undefined)
  t.equal(posts.length, 2)
  for (const { body, ...head } of posts) {
    t.strictSame(head, {
      method: 'POST',
      url: '/bot123456:AB-c_d/sendMessage?chat_id=-1001234',
      type: 'application/json',
    })
    // Without `parse_mode`, Telegram takes the text as it is. It must have 1 to 4,096 characters.
    t.strictSame(Object.keys(body), ['cluster', 'text', 'opened', 'closed'])
    t.ok(body.text.length > 0 && body.text.length <= 4_096, `${body.text.length} characters`)
  }
})
