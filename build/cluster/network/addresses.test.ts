import t from 'tap'
import { chooseAddresses } from './addresses.ts'

/** Each card is its addresses, then `>`, then what it reaches. The first address is the source. */
function server(reachedAt: string | undefined, ...cards: string[]) {
  const addresses = cards.flatMap(card => {
    const [own = [], reaches = []] = card.split(' > ').map(half => half.split(' '))
    return own.map(cidr => ({
      address: cidr.split('/')[0]!,
      bits: Number(cidr.split('/')[1]),
      reaches: [...own, ...reaches],
    }))
  })
  return {
    reachedAt,
    network: {
      files: [],
      refusals: [],
      warnings: [],
      keeps: [],
      cards: [],
      source: addresses[0]!.address,
      addresses,
    },
  }
}
const two = (make: (n: number) => ReturnType<typeof server>) => chooseAddresses([make(5), make(9)], [])
const both = (make: (n: number) => object) => [make(5), make(9)]
const hetzner = (n: number) => server(`203.0.113.${n}`, `203.0.113.${n}/32`, `10.0.0.${n}/32 > 10.0.0.0/16`)
const inside = (n: number) => ({ address: `10.0.0.${n}`, second: `203.0.113.${n}` })
const outside = (n: number) => ({ address: `203.0.113.${n}` })

t.test('a private network that all share', async t => {
  t.strictSame(two(hetzner), both(inside))
  t.strictSame(chooseAddresses([hetzner(5)], []), [inside(5)], 'a single server')
  t.strictSame(chooseAddresses([hetzner(5)], ['10.0.1.2']), [inside(5)], 'an added server')
  t.strictSame(
    two(n => server(undefined, `203.0.113.${n}/24 10.17.0.${n}/16`, `10.0.0.${n}/20`)),
    both(inside),
    'not the anchor',
  )
  t.strictSame(
    two(n => server(undefined, `203.0.113.${n}/31 10.0.0.${n}/31 > 10.0.0.0/8`)),
    both(inside),
    'Equinix',
  )
})

t.test('none that all share', async t => {
  t.strictSame(chooseAddresses([hetzner(5), server('203.0.113.9', '203.0.113.9/24')], []), both(outside))
  t.strictSame(chooseAddresses([hetzner(5)], ['10.0.0.2', '198.51.100.7']), [outside(5)])
  t.strictSame(
    two(n => server(undefined, `203.0.113.${n}/24 10.17.0.${n}/16`)),
    both(outside),
    'only anchors',
  )
  t.strictSame(
    two(n => server(undefined, `203.0.113.${n}/24`, '10.0.0.2/24')),
    both(outside),
    'one address twice',
  )
})

t.test('NAT', async t => {
  const aws = (n: number) => server(`203.0.113.${n}`, `172.31.0.${n}/20`, `172.31.1.${n}/20`)
  t.strictSame(
    two(aws),
    both(n => ({ address: `172.31.0.${n}` })),
    'one subnet needs no endpoint',
  )
  t.strictSame(chooseAddresses([aws(5)], []), [{ address: '172.31.0.5', endpoint: '203.0.113.5' }])
  t.strictSame(chooseAddresses([aws(5), hetzner(9)], []), [
    { address: '172.31.0.5', endpoint: '203.0.113.5' },
    outside(9),
  ])
  t.strictSame(
    chooseAddresses([server('127.0.0.1', '10.0.2.15/24')], []),
    [{ address: '10.0.2.15' }],
    'a forwarded port',
  )
  t.strictSame(
    two(n => server(undefined, '10.0.2.15/24', `192.168.56.${n}/24`)),
    both(n => ({ address: `192.168.56.${n}` })),
    'one source twice',
  )
})
