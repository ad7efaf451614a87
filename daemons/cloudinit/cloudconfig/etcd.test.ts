import t from 'tap'
import { compileCloudConfig } from './compile.ts'
import { renderFindings } from './render.ts'

const CLUSTER = 'a=http://10.0.0.1:2380, b=http://10.0.0.2:2380,c=http://[2001:db8::3]:2380'

function findings(own: string, more = '', cluster = CLUSTER, substitutes = {}) {
  const section = `    initial-advertise-peer-urls: "${own}"\n    initial-cluster: "${cluster}"\n    ${more}\n`
  return renderFindings(
    compileCloudConfig(`#cloud-config\ncoreos:\n  etcd2:\n${section}`, { substitutes }).findings,
  )
}

t.test('a peer URL that initial-cluster lacks is a warning', async t => {
  const lacks = (url: string) => [
    `line 4:5: warning: ${url} is not in initial-cluster, so etcd will not start: correct one of the two`,
  ]
  for (const url of ['http://10.0.0.9:2380', 'http://10.0.0.1:7001', 'https://10.0.0.1:2380'])
    t.strictSame(findings(url), lacks(url))
  t.strictSame(findings('http://10.0.0.1:2380,http://10.0.0.1:7001'), lacks('http://10.0.0.1:7001'))
  t.strictSame(findings('http://10.0.0.9:2380', 'proxy: off'), lacks('http://10.0.0.9:2380'))
  t.strictSame(
    findings('http://$private_ipv4:2380', '', CLUSTER, { private_ipv4: '10.0.0.9' }),
    lacks('http://10.0.0.9:2380'),
  )
  t.strictSame(findings('http://10.0.0.2:2380', 'name: a'), [
    'line 4:5: warning: http://10.0.0.2:2380 is not in initial-cluster for a, so etcd will not start: correct one of the two',
  ])
})

t.test('what etcd may accept is none', async t => {
  for (const url of [
    'http://10.0.0.2:2380',
    'HTTP://10.0.0.1:02380',
    'http://[2001:DB8:0::3]:2380',
    'http://[::ffff:10.0.0.1]:2380',
    'http://core-01.example:2380',
    'http://%H:2380',
    'http://$private_ipv4:2380',
    'http://[$private_ipv6]:2380',
  ])
    t.strictSame(findings(url), [], url)
  for (const cluster of ['a=http://a.example:2380', 'a=http://$private_ipv4:2380', '%m=http://%H:2380'])
    t.strictSame(findings('http://10.0.0.9:2380', '', cluster), [], cluster)
  for (const more of ['proxy: on', 'proxy: readonly', 'discovery-srv: example.org'])
    t.strictSame(findings('http://10.0.0.9:2380', more), [], more)
  t.notMatch(findings('http://10.0.0.9:2380', 'discovery: https://d/x').join(), 'is not in')
})
