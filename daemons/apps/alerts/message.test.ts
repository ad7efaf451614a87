import t from 'tap'
import { describeFailure } from '#lib/errors.ts'
import { postOf } from './message.ts'
import { changed, decodeSettings, encodeSettings, hookOf, NO_SETTINGS } from './settings.ts'

const NOW = Date.parse('2026-03-04T14:25:00Z')
const AWAY = {
  key: 'away 2',
  level: 'bad',
  what: 'core-02 is unreachable',
  why: 'It has the data of reader',
  since: NOW - 240_000,
}
const DISK = {
  key: 'disk 1',
  level: 'warn',
  what: 'core-01 is short of disk space',
  why: '/var is 91 % full',
  since: 1,
}
const outboxOf = (...changes) => ({
  changes: changes.map(([kind, notice]) => ({ kind, notice })),
  dropped: 0,
})

t.test('the three kinds of URL', async t => {
  const outbox = outboxOf(['opened', AWAY], ['closed', DISK])
  const text =
    'core-02 has been unreachable since 14:21 UTC. It has the data of reader\nResolved: core-01 is short of disk space'
  t.strictSame(postOf('text', 'shop', outbox, NOW), {
    headers: {
      'Content-Type': 'text/plain; charset=utf-8',
      Title: 'shop: 1 trouble, 1 resolved',
      Priority: 'high',
    },
    body: text,
  })
  t.strictSame(JSON.parse(postOf('slack', 'shop', outbox, NOW).body), {
    text: `shop: 1 trouble, 1 resolved\n${text}`,
  })
  t.strictSame(JSON.parse(postOf('json', 'shop', outbox, NOW).body), {
    cluster: 'shop',
    text,
    opened: [AWAY],
    closed: [DISK],
  })
  t.match(
    postOf('text', 'shop', outboxOf(['still', AWAY]), NOW + 86_400_000).body,
    /^Still: core-02 has been unreachable since 2026-03-04 14:21 UTC/,
  )
  t.equal(postOf('text', 'shop', outboxOf(['closed', AWAY]), NOW).headers.Priority, 'default')
})

t.test("users' text stays text, and a long message says what it leaves out", async t => {
  const hostile = { ...DISK, what: '<!channel> @all [a](b) & c', why: '' }
  t.equal(
    JSON.parse(postOf('slack', '<a>', outboxOf(['opened', hostile]), NOW).body).text,
    '&lt;a&gt;: 1 trouble\n&lt;!channel&gt; @\u200ball [a]\u200b(b) &amp; c',
  )
  const many = outboxOf(...Array.from({ length: 50 }, () => ['opened', { ...DISK, why: '<ü>'.repeat(60) }]))
  for (const kind of ['slack', 'json']) {
    const { text } = JSON.parse(postOf(kind, 'shop', { ...many, dropped: 100 }, NOW).body)
    t.ok(Buffer.byteLength(text) <= 1900, kind)
    t.equal(text.split('\n').at(-1), `And ${150 - text.match(/core-01/g).length} more: fleetctl alerts`)
  }
})

t.test('a refusal quotes nothing of a URL', async t => {
  const refusal = change => {
    try {
      return changed(NO_SETTINGS, change, NOW)
    } catch (error) {
      return describeFailure(error)
    }
  }
  const urls = [
    'SECRET',
    'mailto:SECRET@a.test',
    'ftp://a.test/SECRET',
    'teams+https://a.test/SECRET',
    'https:///SECRET',
    'https://a.test/SECRET b',
  ]
  for (const url of urls)
    t.equal(
      refusal({ to: [url] }),
      'a URL of --to is invalid; write it as https://HOST/PATH, slack+https://… or json+https://…',
      url,
    )
  for (const url of ['https://me:SECRET%zz@a.test/', 'https://SECRET:12/34@a.test/topic'])
    t.match(refusal({ to: [url] }), /^the login in a URL of --to is invalid; write % [^S]*$/, url)
  t.equal(
    refusal({ ping: 'json+https://a.test/SECRET' }),
    'a URL of --ping is invalid; write it as https://HOST/PATH',
  )
  t.match(refusal({ to: [`https://a.test/${'x'.repeat(2000)}`] }), /longer than 2000/)
  t.match(refusal({ to: Array(6).fill('https://a.test/') }), /at most 5 URLs/)
  t.match(refusal({ to: 'https://a.test/' }), /the request is invalid/)
  t.match(refusal({ name: 'a\r\nX-Email: b' }), /the name is invalid/)
  t.match(refusal({ muteMs: 169 * 3_600_000 }), /at most 168h/)
  const url = 'json+https://me:p%2Fw@a.test:8443/x?to=a@b.test'
  t.match(hookOf(url), { kind: 'json', host: 'a.test:8443', url: url.slice(5) })
  t.equal(
    hookOf('https://a.test:8443/hooks/one@two/three').host,
    'a.test:8443',
    "Teams' URLs have an @ in their path",
  )
})

t.test('the stored settings', async t => {
  const settings = changed(NO_SETTINGS, { to: ['https://a.test/x'], name: 'shop', muteMs: 5 }, 10)
  const text = '{"format":1,"name":"shop","to":["https://a.test/x"],"ping":"","mutedUntil":15}'
  t.equal(encodeSettings(settings), text)
  t.strictSame(decodeSettings(text), settings)
  for (const other of ['', 'null', text.replace('1', '2'), text.replace('https', 'mail')])
    t.equal(decodeSettings(other), undefined)
})
