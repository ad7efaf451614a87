import t from 'tap'
import type { Config } from './config.ts'
import { readStart } from './read.ts'

function configOf(...args: string[]): Config {
  const start = readStart(args, {}, undefined, 'node')
  if (start.kind === 'end') throw new Error(start.err)
  return start.config
}

function told(...args: string[]): string {
  const start = readStart(args, {}, undefined, 'node')
  return start.kind === 'end' ? start.err : start.notices.map(({ text }) => text).join('\n')
}

t.test("the defaults are the original's", async t => {
  t.strictSame(configOf().v3, {
    quotaBytes: 2 * 1024 ** 3,
    autoCompaction: undefined,
    requestBytesMax: 1572864,
    txnOpsMax: 128,
    streamsMax: 2 ** 32 - 1,
    pingGapMsMin: 5000,
    pingAfterMs: 7_200_000,
    pingTimeoutMs: 20_000,
    hasGateway: true,
    progressIntervalMs: 600_000,
    initialCorruptCheck: false,
    corruptCheckMs: 0,
    learnersMax: 1,
    token: { type: 'simple' },
    tokenTtlMs: 300_000,
  })
})

t.test('retention is a time, a number of hours or a number of revisions', async t => {
  const of = (mode: string, retention: string) =>
    configOf(`--auto-compaction-mode=${mode}`, `--auto-compaction-retention=${retention}`).v3.autoCompaction
  t.strictSame(of('periodic', '30m'), { mode: 'periodic', retentionMs: 1_800_000 })
  t.strictSame(of('', '2'), { mode: 'periodic', retentionMs: 7_200_000 })
  t.strictSame(of('revision', '1000'), { mode: 'revision', revisions: 1000 })
  t.strictSame(
    [of('revision', '1h'), of('periodic', '-1h'), of('periodic', '')],
    [undefined, undefined, undefined],
  )
  t.match(told('--auto-compaction-mode=revision', '--auto-compaction-retention=1h'), '1h has no effect')
})

t.test('odd values that the original takes do not stop a member', async t => {
  t.equal(configOf('--quota-backend-bytes=-1').v3.quotaBytes, 0)
  t.match(told('--quota-backend-bytes=9000000000'), 'exceeds the recommended 8 GiB')
  t.equal(configOf('--grpc-keepalive-timeout=0').v3.pingAfterMs, 0)
  t.equal(configOf('--grpc-keepalive-min-time=-1s').v3.pingGapMsMin, 0)
  t.ok(configOf('--grpc-keepalive-interval=9000h').v3.pingAfterMs < 2 ** 31, 'a timer can wait that long')
  t.equal(configOf('--experimental-watch-progress-notify-interval=1ms').v3.progressIntervalMs, 100)
})

t.test('feature gates and experimental names', async t => {
  t.equal(configOf('--experimental-initial-corrupt-check').v3.initialCorruptCheck, true)
  t.equal(configOf('--feature-gates=InitialCorruptCheck=true').v3.initialCorruptCheck, true)
  t.equal(
    told('--feature-gates=InitialCorruptCheck=true,Other=false'),
    '--feature-gates has no effect for Other',
  )
})

t.test('an invalid compaction, which older releases took, is off and gets a warning', async t => {
  const mode = ['--auto-compaction-mode=daily', '--auto-compaction-retention=1']
  const retention = ['--auto-compaction-retention=1d']
  for (const flags of [mode, retention]) t.equal(configOf(...flags).v3.autoCompaction, undefined)
  t.match(told(...mode), '--auto-compaction-mode daily has no effect: use "periodic" or "revision"')
  t.match(told(...retention), '--auto-compaction-retention 1d has no effect')
  t.equal(told('--auto-compaction-retention=0s'), '')
})

t.test('the names of older releases work as variables and in a file', async t => {
  const value = { 'experimental-corrupt-check-time': '1m', 'auto-compaction-retention': 2 }
  for (const start of [
    readStart(
      [],
      { ETCD_EXPERIMENTAL_CORRUPT_CHECK_TIME: '1m', ETCD_AUTO_COMPACTION_RETENTION: '2' },
      undefined,
      'node',
    ),
    readStart(['--config-file=f'], {}, { path: 'f', value }, 'node'),
  ])
    t.match(start, { config: { v3: { corruptCheckMs: 60_000, autoCompaction: { retentionMs: 7_200_000 } } } })
})

t.test('invalid values get one line', async t => {
  t.match(told('--feature-gates=Other'), 'write NAME=true or NAME=false')
  t.match(told('--tls-min-version=TLS1.1'), 'must be one of TLS1.2, TLS1.3')
  t.match(told('--tls-min-version=TLS1.3', '--tls-max-version=TLS1.2'), 'is greater than max version')
  t.match(told('--listen-client-http-urls=http://localhost:2379'), 'cannot both have http://localhost:2379')
})
