import { dirname, join } from 'node:path'
import { APPD_PORT } from '#lib/apps/shapes.ts'
import type { Context } from '../../command.ts'
import { parseEndpoint } from '../../fleetctl-flags.ts'

/** `appdEndpoint` finds appd beside fleet. appd has no TLS, so there is none for a user who relies on TLS. */
export function appdEndpoint({
  settings: { connect },
  io,
}: Pick<Context, 'settings' | 'io'>): string | undefined {
  if (io.env.FLEETCTL_APPS_ENDPOINT) return io.env.FLEETCTL_APPS_ENDPOINT
  const fleet = parseEndpoint(connect.endpoints[0]!)
  if ('socketPath' in fleet) return `unix://${join(dirname(fleet.socketPath), 'appd.sock')}`
  if (fleet.url.startsWith('https:') && connect.tunnel === '') return undefined
  return `http://${new URL(fleet.url).hostname}:${APPD_PORT}`
}
