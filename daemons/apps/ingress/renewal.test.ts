import t from 'tap'
import { lifeOf } from '#lib/apps/ingress/pem.ts'
import { NO_ORDER } from '#lib/apps/ingress/records.ts'
import { testCertificate } from '../../../test/lib/tls/certificates.ts'
import { Certificates } from './certificates.ts'
import { answered, claimed, isDue, isWornOut, whyOf } from './renewal.ts'

const [MINUTE_MS, DAY_MS] = [60_000, 86_400_000]
const URL = 'https://authority.test/dir'
const { cert: pem } = testCertificate('shop')
const { startsAt, expiresAt } = lifeOf(pem)

t.test('a claim keeps other machines off until its own has had its time', async t => {
  const order = claimed(NO_ORDER, URL, 0)
  t.strictSame(
    [3, 4].map(minutes => isDue(order, URL, minutes * MINUTE_MS)),
    [false, true],
  )
  t.ok(isDue(order, `${URL}2`, 0), 'another authority is asked at once')
  t.ok(isDue({ ...order, dueAt: 365 * DAY_MS }, URL, 0), 'a wrong clock does not stop renewals')
})

t.test('failures wait longer and longer, and keep the certificate', async t => {
  let order = answered(claimed(NO_ORDER, URL, startsAt), { pem }, startsAt)
  const minutes = []
  for (let tries = 0; tries < 8; tries++) {
    order = answered(claimed(order, URL, 0), { why: 'away' }, 0)
    minutes.push(order.dueAt / MINUTE_MS)
  }
  t.strictSame([minutes, order.pem], [[2, 4, 8, 15, 15, 15, 15, 15], pem])
  const pauseOf = (failures, others) =>
    answered({ ...order, failures }, { why: 'away' }, DAY_MS, others).dueAt - DAY_MS
  t.equal(pauseOf(96, 0), 120 * MINUTE_MS, 'after a day of failures')
  t.equal(pauseOf(5, 49), 60 * MINUTE_MS, "50 hosts that fail share the account's orders")
})

t.test('a deploy asks again, as often as the authority allows', async t => {
  let order = NO_ORDER
  const minutes = []
  for (let minute = 0; minute < 40; minute++) {
    const [now, deploys] = [minute * MINUTE_MS, { shop: minute }]
    if (!isDue(order, URL, now, deploys)) continue
    order = answered(claimed(order, URL, now, deploys), { why: 'no' }, now)
    minutes.push(minute)
  }
  t.strictSame(minutes, [0, 1, 2, 3, 4, 12, 24, 36])

  const failed = answered(claimed(NO_ORDER, URL, 0, { shop: 1 }), { why: 'no' }, 0)
  const good = answered(claimed(failed, URL, startsAt, { shop: 1 }), { pem }, startsAt)
  t.strictSame(
    {
      same: isDue(failed, URL, 1, { shop: 1 }),
      next: isDue(failed, URL, 1, { shop: 2 }),
      whileAsking: isDue(claimed(failed, URL, 1, { shop: 2 }), URL, 2, { shop: 3 }),
      withCertificate: isDue(good, URL, startsAt + 10 * MINUTE_MS, { shop: 2 }),
      ofAnEarlierRelease: isDue({ ...NO_ORDER, url: URL, failures: 7, dueAt: DAY_MS }, URL, 1, { shop: 1 }),
    },
    { same: false, next: true, whileAsking: false, withCertificate: false, ofAnEarlierRelease: true },
  )
})

t.test('the hint names a stale AAAA record', async t => {
  const hintOf = detail =>
    whyOf(`"type": "urn:ietf:params:acme:error:connection", "detail": "${detail}"`, 'a.test').split(
      'ingress. ',
    )[1]
  t.strictSame(['2001:db8::1: Fetching: Timeout', '192.0.2.1: Fetching: Timeout'].map(hintOf), [
    'Correct or delete its AAAA record 2001:db8::1, then deploy again',
    'Check its A record, and that it has no stale AAAA record, then deploy again',
  ])
})

t.test('a certificate is checked daily, and replaced in its last third', async t => {
  const order = answered(claimed(NO_ORDER, URL, startsAt), { pem }, startsAt)
  t.equal(order.dueAt, startsAt + DAY_MS)
  t.strictSame(
    [0.66, 0.67].map(part => isWornOut(order, startsAt + (expiresAt - startsAt) * part)),
    [false, true],
  )
  t.equal(
    answered(order, { pem }, expiresAt).dueAt,
    expiresAt + DAY_MS,
    'a clock far ahead orders once a day',
  )
})

t.test('an account key is written only where etcd has none', async t => {
  const [conditions, lines] = [[], []]
  const set = async (_key, _text, options) => ({ node: { modifiedIndex: conditions.push(options) } })
  const clock = { now: () => 0, sleep: () => new Promise(() => {}) }
  const certificates = new Certificates({ keys: { set }, clock, log: line => lines.push(line) })
  await certificates.makeAccount()
  // A key that cannot be read has an index and no value.
  certificates.folder.indexes.set('account_key', 7)
  await certificates.makeAccount()
  await certificates.makeAccount()
  t.strictSame(conditions, [{ ttlSeconds: 0, prevExist: false }])
  t.match(lines.join('\n'), /^\/_orlop\/acme\/account_key in etcd is invalid.*$/)
})

t.test('a renewal that fails or is not due keeps the certificate', async t => {
  const order = claimed(answered(claimed(NO_ORDER, URL, startsAt), { pem }, startsAt), URL, startsAt)
  for (const answer of [{ why: 'refused' }, {}]) t.equal(answered(order, answer, startsAt).pem, pem)
})
