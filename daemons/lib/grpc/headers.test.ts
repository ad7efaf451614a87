import t from 'tap'
import { escapeMessage, parseTimeout } from './headers.ts'

t.test('timeouts', async t => {
  const good = ['1n', '4990754u', '250m', '5S', '2M', '99999999H', '0S']
  t.strictSame(good.map(parseTimeout), [1, 4991, 250, 5000, 120_000, 99_999_999 * 3_600_000, 0])
  for (const bad of ['', 'S', '5', '5s', '-5S', '1.5S', '123456789S'])
    t.equal(parseTimeout(bad), undefined, bad)
})

t.test('messages', async t => {
  t.equal(escapeMessage('etcdserver: "a" (1 vs. 2)'), 'etcdserver: "a" (1 vs. 2)')
  t.equal(escapeMessage(' 5% ä\n '), '%205%25 %C3%A4%0A%20')
  t.equal(decodeURIComponent(escapeMessage('€'.repeat(5000))), '€'.repeat(682))
})
