// Configurations that start the original etcd 3.5 start ours, and those that it refuses do not.

import { X509Certificate } from 'node:crypto'
import { readFileSync } from 'node:fs'
import t from 'tap'
import { openLines } from '#lib/http/host/client.ts'
import { type Place, until } from '../etcd/lib/program.ts'
import { beside, isServed, mayPut, serving } from './lib/beside.ts'

const YEAR_MS = 365 * 86_400_000

function addressesOf(place: Place): string {
  return `
name: '${place.name}'
data-dir: ${place.folder}
listen-peer-urls: ${place.peerUrl}
initial-advertise-peer-urls: ${place.peerUrl}
listen-client-urls: ${place.clientUrl}
advertise-client-urls: ${place.clientUrl}
`
}

/** The other keys of the original's sample file, with the same kinds of values. */
const SAMPLE = `
${'wal-dir cors discovery discovery-proxy discovery-srv initial-cluster'.replaceAll(/(\S+) ?/g, '$1:\n')}
auto-compaction-mode: periodic
auto-compaction-retention: "2"
cipher-suites: [
  TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256,
  TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256
]
discovery-fallback: 'exit'
election-timeout: 500
enable-pprof: true
enable-v2: true
force-new-cluster: false
heartbeat-interval: 50
initial-cluster-state: 'new'
initial-cluster-token: 'sample'
log-level: debug
log-outputs: [stderr]
logger: zap
max-snapshots: 3
max-wals: 3
proxy: 'off'
proxy-dial-timeout: 2000
proxy-failure-wait: 2000
proxy-read-timeout: 0
proxy-refresh-interval: 2000
proxy-write-timeout: 2000
quota-backend-bytes: 0
self-signed-cert-validity: 1
snapshot-count: 500
strict-reconfig-check: false
tls-max-version: 'TLS1.3'
tls-min-version: 'TLS1.2'
${['client', 'peer']
  .map(
    port => `${port}-transport-security:
  # A key without a value is left at its default.
  auto-tls: false
  cert-file:
  client-cert-auth: false
  key-file:
  trusted-ca-file:
`,
  )
  .join('')}`

beside(t, 'a file like the sample', async (t, side) => {
  const place = side.place('n1')
  await serving(side.run(['--config-file', side.file('etcd.yml', addressesOf(place) + SAMPLE)]))
  t.ok(await mayPut(place.clientUrl))
})

beside(t, 'a file with nanoseconds and socket options', async (t, side) => {
  const place = side.place('n1')
  const more = `
enable-grpc-gateway: true
experimental-watch-progress-notify-interval: 200000000
socket-options:
  reuse-port: true`
  await serving(side.run(['--config-file', side.file('etcd.yml', addressesOf(place) + more)]))
  const body = JSON.stringify({ create_request: { key: 'aw==', progress_notify: true } })
  const watch = await openLines({
    url: `${place.clientUrl}/v3/watch`,
    method: 'POST',
    body,
    silenceMs: 30_000,
  })
  const lines: string[] = []
  for await (const line of watch.lines) if (lines.push(line) === 2) break
  watch.close()
  t.notMatch(
    lines[1],
    /created|events|error/,
    'a notification of progress, long before the default of 10 minutes',
  )
})

beside(t, 'flags that change little', async (t, side) => {
  const place = side.place('n1')
  const member = side.start(place, [
    '--log-level=panic',
    '--v2-deprecation=not-yet',
    '--enable-log-rotation',
    `--log-outputs=${side.folder}/log`,
    '--raft-read-timeout=10s',
    '--experimental-stop-grpc-service-on-defrag',
  ])
  await until('health', async () => member.status ?? (await isServed(`${place.clientUrl}/health`)))
  t.ok(await mayPut(place.clientUrl), member.log)
  t.notMatch(readFileSync(`${side.folder}/log`, { encoding: 'utf8', flag: 'a+' }), /serving/)
})

beside(t, 'the validity of a certificate that the server makes', async (t, side) => {
  const place = side.place('n1', { peer: 'https' })
  const member = side.start(place, ['--peer-auto-tls', '--self-signed-cert-validity=3'], { ETCD_NAEM: 'x' })
  await serving(member)
  const { validTo } = new X509Certificate(readFileSync(`${place.folder}/fixtures/peer/cert.pem`))
  t.equal(Math.round((Date.parse(validTo) - Date.now()) / YEAR_MS), 3)
  t.match(member.log, /unrecognized environment variable.*ETCD_NAEM/, 'a misspelt variable is a warning')
})

beside(t, 'wrong words stop the start', async (t, side) => {
  const place = side.place('n1', { peer: 'https' })
  for (const flags of [
    ['--client-cert-allowed-host=a.test'],
    ['--log-level=loud'],
    ['--v2-deprecation=soon'],
    ['--v2-deprecation=write-only', '--enable-v2'],
    ['--cipher-suites=TLS_AES_512_GCM_SHA256'],
    ['--self-signed-cert-validity=0'],
  ])
    t.match(String(await side.start(place, ['--peer-auto-tls', ...flags]).ended()), /^[12]$/, flags.join(' '))
})
