import t from 'tap'
import { parseFlags } from '#lib/cli/flags.ts'
import { readConfig } from './config.ts'
import { encodeHolding, parseHolding } from './holding.ts'
import { FLAGS, isSameStore, readStore } from './locksmith-flags.ts'

t.test('when the machine may restart', t => {
  t.strictSame(readConfig({}), { strategy: 'reboot', window: undefined })
  t.match(readConfig({ REBOOT_STRATEGY: 'etcd-lock' }), { strategy: 'etcd-lock' })
  const old = { REBOOT_WINDOW_START: 'Thu 04:00', REBOOT_WINDOW_LENGTH: '1h' }
  t.match(readConfig(old).window, { day: 4, hour: 4, lengthMs: 3_600_000 })
  t.match(readConfig({ ...old, LOCKSMITHD_REBOOT_WINDOW_START: '5:30' }).window, {
    day: undefined,
    hour: 5,
    minute: 30,
  })
  t.throws(() => readConfig({ REBOOT_STRATEGY: 'never' }), /unknown strategy: never/)
  t.throws(() => readConfig({ REBOOT_WINDOW_START: '04:00' }), /Either both or neither/)
  t.end()
})

t.test('where the lock is: a flag before its variable', t => {
  const read = (words, env = {}) => readStore(parseFlags(FLAGS, words).flags, words, env, 'LOCKSMITHD')
  const standard = read([])
  t.strictSame(standard.endpoints, ['http://127.0.0.1:2379', 'http://127.0.0.1:4001'])
  const env = {
    LOCKSMITHD_ENDPOINT: 'https://a:1, b:2',
    LOCKSMITHD_ETCD_CAFILE: '/ca',
    LOCKSMITHD_ETCD_CERTFILE: '/cert',
    LOCKSMITHD_ETCD_KEYFILE: '/key',
    LOCKSMITHD_ETCD_USERNAME: 'u',
    LOCKSMITHD_ETCD_PASSWORD: 'p',
    LOCKSMITHD_GROUP: 'web',
  }
  t.strictSame(read([], env), {
    endpoints: ['https://a:1', 'http://b:2'],
    caFile: '/ca',
    certFile: '/cert',
    keyFile: '/key',
    username: 'u',
    password: 'p',
    group: 'web',
  })
  t.match(read(['-group', 'db', '-endpoint', 'http://c'], env), { group: 'db', endpoints: ['http://c'] })
  t.ok(isSameStore(read(['-endpoint', 'a,b']), read(['-endpoint', 'b', '-endpoint', 'a'])))
  t.notOk(isSameStore(standard, read(['-group', 'x'])))
  t.end()
})

t.test('the API of the lock', async t => {
  const read = (words: string[], env = {}) =>
    readStore(parseFlags(FLAGS, words).flags, words, env, 'LOCKSMITHD')
  const v3 = read([], { LOCKSMITHD_ETCD_API: '3' })
  t.strictSame(v3, { ...read([]), api: 3 })
  t.strictSame(read(['--etcd-api', '2'], { LOCKSMITHD_ETCD_API: '3' }), read([]))
  t.notOk(isSameStore(v3, read([])), 'one etcd has a lock for each')
  t.throws(() => read(['--etcd-api=v3']), { message: 'invalid value "v3" for -etcd-api: use 2 or 3' })
  t.throws(() => read([], { LOCKSMITHD_ETCD_API: '4' }), { message: /for LOCKSMITHD_ETCD_API: use 2 or 3$/ })
  const kept = (store: object) => parseHolding(encodeHolding({ ...parseHolding(''), store })).store
  t.strictSame([kept(v3), kept(read([])), kept({ ...v3, api: 4 })], [v3, read([]), undefined])
})
