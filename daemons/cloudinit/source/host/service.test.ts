import { Readable } from 'node:stream'
import t from 'tap'
import { cloudMachine, KEYS, TIMING, USER_DATA } from '../../../../test/lib/clouds/machine.ts'
import { cloudNamed } from '../clouds/table.ts'
import { reportReady } from './cloud.ts'
import { SERVICE_TIMING } from './service.ts'

function* endless() {
  for (;;) yield Buffer.alloc(1 << 16, 'x')
}

const FAULTS = {
  ...Object.fromEntries(
    [404, 410, 429, 503].map(status => [status, response => response.writeHead(status).end()]),
  ),
  'a broken connection': response => response.destroy(),
  'half a document': response => response.end('[{"keyData":'),
  'no end': response => Readable.from(endless()).pipe(response),
}

for (const [name, fault] of Object.entries(FAULTS))
  t.test(`${name} is retried within the bound`, async t => {
    const { mock, boot } = await cloudMachine(t, 'azure')
    let left = 2 * TIMING.triesMax - 1
    mock.fault = (path, response) => path.includes('publicKeys') && left-- > 0 && fault(response)
    const failed = await boot()
    t.match(failed.lines.join('\n'), /^metadata service: Azure: .*\(tried 4 times\); to retry, run '.*'$/)
    t.strictSame(
      [failed.got.keys, failed.got.userData],
      [undefined, USER_DATA],
      'the user data may have keys',
    )
    const { got, lines } = await boot()
    t.strictSame([got.keys, lines, left], [KEYS, [], -1], 'the last try succeeds')
  })

t.test('a silent service, and one that trickles', async t => {
  const { mock, boot } = await cloudMachine(t, 'hetzner')
  const trickle = (_, response) => {
    const timer = setInterval(() => response.write('#'), 2)
    return response.on('close', () => clearInterval(timer))
  }
  for (const fault of [() => true, trickle]) {
    mock.fault = fault
    const { lines } = await boot({ timing: { ...TIMING, silenceMs: 25 } })
    t.match(lines.join('\n'), /^.*(no answer for|not fetched in).*\(tried 4 times\).*$/)
  }
  const { failures } = await boot({
    timing: { ...TIMING, triesMax: Number.POSITIVE_INFINITY, deadlineMs: 50 },
  })
  t.equal(failures.length, 1, 'the deadline ends the tries')
})

t.test("the default bounds outlast Azure's 70 seconds", async t => {
  const { triesMax, backoffMs, backoffMaxMs, deadlineMs } = SERVICE_TIMING
  const pauses = Array.from({ length: triesMax - 1 }, (_, n) => Math.min(backoffMs * 2 ** n, backoffMaxMs))
  t.ok(deadlineMs > 70_000 && pauses.reduce((sum, ms) => sum + ms) > 70_000)
})

t.test('a rate limit is never taken for a missing key, and does not starve', async t => {
  const { mock, boot } = await cloudMachine(t, 'aws')
  mock.fault = (_, response) => mock.asked.length % 4 === 0 && FAULTS[429](response)
  const { got, lines } = await boot()
  t.strictSame([got.keys, got.userData, lines], [KEYS, USER_DATA, []])
})

t.test('an expired token is renewed, and 403 is final', async t => {
  const { mock, boot } = await cloudMachine(t, 'akamai')
  mock.fault = (_, response) => mock.asked.length === 3 && response.writeHead(401).end()
  t.strictSame((await boot()).lines, [])
  t.equal(mock.asked.splice(0).filter(line => line === 'PUT /v1/token').length, 2)
  mock.fault = (_, response) => response.writeHead(403).end()
  await boot()
  t.strictSame(mock.asked, ['PUT /v1/token'])
})

t.test('the ready report is retried with a new goal state', async t => {
  const { mock, options } = await cloudMachine(t, 'azure')
  mock.fault = (_, response) => mock.asked.length === 2 && FAULTS[410](response)
  t.strictSame(await reportReady(cloudNamed('azure'), options), [])
  t.strictSame([mock.asked.length, mock.reports], [4, 1])
  mock.fault = (_, response) => response.end('<Incarnation>1<x/></Incarnation>')
  t.match(
    (await reportReady(cloudNamed('azure'), options)).join(),
    /cannot report ready: .* no Incarnation \(tried 4/,
  )
})
