import t from 'tap'
import { readStart } from './read.ts'
import { hideSecrets } from './secrets.ts'

t.test('the log shows no secret of the environment', async t => {
  const env = {
    ETCD_DISCOVERY: 'https://joe:s3cret@d.test/s3cret',
    ETCD_DISCOVERY_PROXY: 'joe:s3/cret@proxy:3128',
    ETCD_INITIAL_CLUSTER_TOKEN: 's3cret',
    ETCD_NAME: 'n1',
    ETCD_ROOT_PASSWORD: '1',
    ETCD_USER: 'root:s3cret',
  }
  const start = readStart([], env, undefined, 'node')
  const lines = start.kind === 'run' ? start.notices.map(({ text }) => text) : []
  t.strictSame(
    lines.flatMap(line => /variable (.*)/.exec(line)?.[1] ?? []),
    [
      'ETCD_DISCOVERY=https://(hidden)@d.test/(hidden)',
      'ETCD_DISCOVERY_PROXY=(hidden)@proxy:3128',
      'ETCD_INITIAL_CLUSTER_TOKEN=(hidden)',
      'ETCD_NAME=n1',
      'ETCD_ROOT_PASSWORD=(hidden)',
      'ETCD_USER=(hidden)',
    ],
  )
  const wrong = readStart(['--advertise-client-urls=http://joe:s3cret@h:1'], {}, undefined, 'node')
  t.match(wrong, { err: '"host:port": http://(hidden)@h:1' })
})

t.test('messages about a discovery URL', async t => {
  for (const [url, shown] of [
    ['http://d:1/v2/keys/discovery/abc', 'http://d:1/(hidden)'],
    ['d.test/abc', 'd.test/(hidden)'],
    ['https://d.test/new?size=3', 'https://d.test/new?size=3'],
    ['https://d.test/', 'https://d.test/'],
    ['https://d.test', 'https://d.test'],
  ])
    t.equal(hideSecrets(`${url} has expired`, url), `${shown} has expired`)
})

t.test('the token in an error of the discovery service', async t => {
  const token = '3e86b59982e49066c5d813af1c2e2579'
  t.equal(hideSecrets(`(/registry/${token}/_config)`, `http://d/${token}/`), '(/registry/(hidden)/_config)')
})
