// One place has many spellings.

import t from 'tap'
import { canonicalUrl } from '../../config/urls.ts'
import { memberId } from '../../member/identity.ts'
import { foundingOrigin } from '../plan.ts'
import { rejoinStep } from '../rejoin.ts'
import { discoverBySrv, type Resolver, sameResolvedUrls } from './names.ts'

const ZONE: Record<string, string[]> = { six: ['::1'], both: ['10.0.0.1', 'fd00::1'], alias: ['::1'] }
const resolver: Resolver = {
  addresses: async host => ZONE[host.toLowerCase()] ?? [],
  services: async name => (name.includes('ssl') ? [] : [{ name: 'six', port: 1 }]),
}
const at = (host: string): string => `http://${host}:1`

t.test('the canonical form', async t => {
  for (const [url, form] of [
    ['http://[0:0:0:0:0:0:0:0001]:02380', 'http://[::1]:2380'],
    ['HTTPS://[FE80:0::A%eTh0]:1', 'https://[fe80::a%eTh0]:1'],
    ['http://[::FFFF:10.0.0.1]:1', 'http://10.0.0.1:1'],
    ['http://Node.Example.ORG.:80', 'http://node.example.org:80'],
    ['http://:1', 'http://:1'],
    ['unix://Socket:1', 'unix://Socket:1'],
    ['No URL', 'No URL'],
  ])
    t.equal(canonicalUrl(url!), form)
})

t.test('names and addresses', async t => {
  for (const [left, right, isSame] of [
    [at('[::1]'), at('[0::01]'), true],
    [at('[0::1]'), at('SIX'), true],
    [at('both'), at('[fd00:0::1]'), true],
    [at('both'), at('10.0.0.1'), true],
    [at('six'), at('alias'), true],
    [at('six'), at('both'), false],
    [at('six'), 'http://[::1]:2', false],
    [at('six'), 'https://[::1]:1', false],
    [at('unknown'), at('other'), false],
  ] as const) {
    const equal = await sameResolvedUrls([left, right], resolver)
    t.equal(equal([left], [right]), isSame, `${left} and ${right}`)
  }
})

t.test('a founding', async t => {
  const own = { name: 'a', peerUrls: [at('[0::1]')] }
  const listed = [at('[0:0:0:0:0:0:0:0001]')]
  const { id, founders } = foundingOrigin(new Map([['a', listed]]), 'token', own)
  t.strictSame(
    [id, founders[0]!.peerUrls],
    [memberId(listed, 'token'), listed],
    'ids hash the given spelling',
  )
  const twice = new Map(Object.entries({ a: listed, b: [at('[::1]')] }))
  t.throws(() => foundingOrigin(twice, 'token', own), /has duplicate url/)
  t.strictSame([...(await discoverBySrv('d', '', own, resolver))], [['a', [at('six')]]])
})

t.test('--rejoin does not remove a neighbour whose name has the same address', async t => {
  const members = ['alias', 'six'].map(id => ({
    id,
    name: id,
    peerUrls: [at(id)],
    clientUrls: [],
    isLearner: false,
  }))
  const equal = await sameResolvedUrls([at('alias'), at('six')], resolver)
  t.strictSame(rejoinStep(members, [at('six')], equal), { kind: 'remove', id: 'six' })
})
