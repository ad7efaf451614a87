import { networkInterfaces } from 'node:os'
import { setTimeout as sleep } from 'node:timers/promises'
import { addressFamily, isInNetwork } from '../address.ts'

export interface LeaseOptions {
  /** Tests replace the kernel's addresses, and shorten the wait. */
  interfaces?: () => NodeJS.Dict<{ mac: string; address: string }[]>
  leaseMs?: number
}

/** The network counts as up once any card is, so another card may still be asking its DHCP server. */
const LEASE_MS = 10_000
const POLL_MS = 100

/** `waitForLease` returns the IPv4 address of a card, or undefined if it gets none in time. */
export async function waitForLease(mac: string, options: LeaseOptions): Promise<string | undefined> {
  const { interfaces = networkInterfaces, leaseMs = LEASE_MS } = options
  const endMs = performance.now() + leaseMs
  for (;;) {
    const address = Object.values(interfaces())
      .flatMap(all => all ?? [])
      .filter(one => one.mac === mac)
      .map(one => one.address)
      .find(one => addressFamily(one) === 4 && !isInNetwork(one, '169.254.0.0/16'))
    if (address !== undefined || performance.now() >= endMs) return address
    await sleep(POLL_MS)
  }
}
