import t from 'tap'
import { Passwords } from './passwords.ts'

t.test('hundreds of clients that come at once with one password all get in', async t => {
  const passwords = new Passwords({ randomBytes: length => new Uint8Array(length), later: setImmediate }, 4)
  const hash = await new Promise(done => passwords.hash('right', done))
  const tried = Array.from({ length: 300 }, (_, index) => (index % 10 === 0 ? 'wrong' : 'right'))
  const answers = await Promise.all(tried.map(one => new Promise(done => passwords.check(one, hash, done))))
  t.strictSame(
    answers,
    tried.map(one => one === 'right'),
  )
})
