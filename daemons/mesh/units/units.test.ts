import t from 'tap'
import { UserError } from '#lib/errors.ts'
import { Random } from '../../../test/lib/random.ts'
import { parseShown, parseVariables, urlsIn } from './environment.ts'
import { registrationsIn, sizeIn } from './token.ts'

const SHOWN = String.raw`Environment=ETCD_NAME=core-01 "ETCD_INITIAL_CLUSTER=a=http://192.0.2.1:2380, b=http://b:2380" "P=a\"\\\$b" EMPTY=
EnvironmentFiles=/etc/default/etcd (ignore_errors=yes)
EnvironmentFiles=/run/my etcd.env (ignore_errors=no)
`
const LISTING = JSON.stringify({
  node: {
    dir: true,
    nodes: [
      { key: '/t/1', value: 'a=http://192.0.2.1:2380' },
      { key: '/t/d', dir: true },
    ],
  },
})

t.test('what systemctl shows', async t => {
  t.strictSame(parseShown(SHOWN), {
    variables: {
      ETCD_NAME: 'core-01',
      ETCD_INITIAL_CLUSTER: 'a=http://192.0.2.1:2380, b=http://b:2380',
      P: 'a"\\$b',
      EMPTY: '',
    },
    files: ['/etc/default/etcd', '/run/my etcd.env'],
  })
})

t.test("fleet's file, with its lists", async t => {
  const { FLEET_ETCD_SERVERS } = parseVariables(
    '# servers\netcd_servers=["http://192.0.2.1:2379", "https://[fd00::1]:2379"]\n',
    'FLEET_',
  )
  t.strictSame(
    urlsIn(FLEET_ETCD_SERVERS).map(url => url.origin),
    ['http://192.0.2.1:2379', 'https://[fd00::1]:2379'],
  )
})

t.test('a token gives at most 100 registrations', async t => {
  t.strictSame(registrationsIn(LISTING), ['a=http://192.0.2.1:2380'])
  t.equal(registrationsIn(JSON.stringify({ node: { nodes: Array(5000).fill({ value: '' }) } })).length, 100)
  t.equal(sizeIn('{"node":{"value":"3"}}'), 3)
  t.throws(() => sizeIn('{"node":{"value":"0"}}'), { message: 'invalid size' })
  t.throws(() => sizeIn('<html>'), { message: 'its service does not answer like etcd' })
})

t.test('damaged input is refused or skipped', async t => {
  const random = new Random(2)
  const problems = []
  for (let round = 0; round < 2000; round++) {
    const whole = random.pick([SHOWN, LISTING])
    const at = random.below(whole.length)
    const text =
      whole.slice(0, at) +
      random.pick(['', '"', '\\', 'null', '[', '=', '\n', 'http://[']) +
      whole.slice(at + random.below(30))
    for (const read of [parseShown, parseVariables, urlsIn, registrationsIn, sizeIn])
      try {
        read(text)
      } catch (error) {
        if (!(error instanceof UserError)) problems.push(`${error}: ${text}`)
      }
  }
  t.strictSame(problems.slice(0, 3), [])
})
