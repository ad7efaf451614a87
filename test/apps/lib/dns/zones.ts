// The records that a mock provider's name server has at one moment.

import type { Served } from './answers.ts'
import type { Api } from './api.ts'
import { ADDRESSES } from './name-servers.ts'
import type { Records } from './records.ts'

/** What visitors get for a name that Cloudflare proxies. */
const PROXY = { type: 'A', value: '203.0.113.200', ttl: 300 }
const ADDRESS_TYPES = ['A', 'AAAA', 'CNAME']

/** `servedRecords` adds each zone's SOA and NS. The last two labels of a name in no zone are a zone too. */
export function servedRecords(api: Api, records: Records, elsewhere: Served[], lagMs: number): Served[] {
  const own = records.served(lagMs)
  // One proxied record hides all addresses of its name.
  const proxied = new Set(own.filter(record => record.isProxied).map(record => record.name))
  const plain = own.filter(({ name, type }) => !proxied.has(name) || !ADDRESS_TYPES.includes(type))
  const others = [
    ...elsewhere,
    ...api.nameServers.map((name, index) => ({ name, type: 'A', value: ADDRESSES[index]!, ttl: 3600 })),
  ]
  const zones = new Set([
    ...records.zones.map(zone => zone.name),
    ...others.map(({ name }) => records.zoneOf(name)?.name ?? name.split('.').slice(-2).join('.')),
  ])
  const soa = `${api.nameServers[0]} dns.provider.test 1 10000 2400 604800 ${api.absentTtl}`
  return [
    ...plain.map(record => ({ ...record, ttl: record.ttl ?? api.usualTtl })),
    ...proxied.values().map(name => ({ name, ...PROXY })),
    ...others,
    ...zones.values().map(name => ({ name, type: 'SOA', value: soa, ttl: api.absentTtl })),
    ...zones.values().flatMap(name => api.nameServers.map(value => ({ name, type: 'NS', value, ttl: 3600 }))),
  ]
}
