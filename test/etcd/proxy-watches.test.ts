// A proxy holds many watches, at members that are busy or hang.

import t from 'tap'
import { type LineResponse, openLines } from '#lib/http/host/client.ts'
import { ownFolder, Place, until } from './lib/program.ts'

const WATCHES = 800

const folder = await ownFolder(t)
const places = ['n1', 'n2', 'n3'].map(name => new Place(name, folder))
const initial = ['--initial-cluster', places.map(({ entry }) => entry).join()]
const members = places.map(place => place.start(t, initial))
for (const member of members) await member.says('published')

async function startProxy(name: string, flags: readonly string[] = []) {
  const front = new Place(name, folder)
  const proxy = front.start(t, ['--proxy', 'on', ...initial, ...flags])
  await proxy.says('httpproxy: endpoints found')
  const watch = (count: number, query: string): Promise<LineResponse[]> =>
    Promise.all(
      Array.from({ length: count }, () => openLines({ url: `${front.clientUrl}/v2/keys/${query}` })),
    )
  return { front, proxy, watch }
}

const bodiesOf = (watches: readonly LineResponse[]): Promise<string[]> =>
  Promise.all(watches.map(async ({ lines }) => (await Array.fromAsync(lines)).join('\n')))
const write = (key: string) => until(key, async () => (await places[1]!.set(key, 'x')) < 300)

t.test('many watches at once through a fresh proxy', async t => {
  // A short timeout stands for a busy machine, on which connections take longer than the default.
  const { watch } = await startProxy('busy', ['--proxy-dial-timeout', '50'])
  const watches = await watch(WATCHES, 'many?wait=true')
  t.equal(watches.filter(({ status }) => status !== 200).length, 0, 'none is refused')
  await write('/many')
  t.equal((await bodiesOf(watches)).filter(body => body.includes('"key":"/many"')).length, WATCHES)
})

t.test('watches at a member that hangs', async t => {
  const { proxy, watch } = await startProxy('front')
  const { body } = await places[0]!.ask('PUT', '/v2/keys/before', 'value=x')
  const next = (JSON.parse(body) as { node: { modifiedIndex: number } }).node.modifiedIndex + 1
  const polls = [...(await watch(40, 'w?wait=true')), ...(await watch(40, `w?wait=true&waitIndex=${next}`))]
  const streams = await watch(40, 'w?wait=true&stream=true')
  members[0]!.signal('SIGSTOP')
  t.teardown(() => members[0]!.signal('SIGCONT'))
  await write('/w')
  const bodies = await bodiesOf(polls)
  t.equal(bodies.filter(body => body.includes('"key":"/w"')).length, polls.length, 'no poll misses the event')
  t.match(proxy.log, `failed to direct request to ${places[0]!.clientUrl}: it does not answer`)
  const firsts = await Promise.all(streams.map(({ lines }) => lines[Symbol.asyncIterator]().next()))
  t.strictSame(
    new Set(firsts.map(({ done }) => done)),
    new Set([true, false]),
    'its streams end, others go on',
  )
  for (const stream of streams) stream.close()
})

t.test('members that have all failed are tried again at once', async t => {
  const { front } = await startProxy('patient', ['--proxy-failure-wait', '600000'])
  await Promise.all(members.map(member => member.kill()))
  t.equal((await front.ask('GET', '/v2/keys/w')).status, 502)
  await Promise.all(places.map(place => place.start(t, []).says('published')))
  // The member that was paused may still lack the key.
  t.equal((await front.ask('GET', '/v2/keys/w?quorum=true')).status, 200)
})
