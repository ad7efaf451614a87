// All that surrounds the cluster: a hoster, Debian's mirror, a registry, a CA, a DNS provider, a bucket and ntfy.

import { join } from 'node:path'
import type { Test } from 'tap'
import { startProvider } from '../../apps/lib/dns/provider.ts'
import { findPrograms, Seaweed } from '../../lib/break-in.ts'
import { BUILDER_MIB, rentServers } from '../builder/scene.ts'
import type { Server } from '../servers/lib/server.ts'
import type { AppName } from './apps.ts'
import { Registry } from './registry.ts'
import { behindTls } from './tls.ts'

/** One machine has room for both apps and their restore tests. */
export const SERVER_MIB = 2048
export const SIZES_MIB = [BUILDER_MIB, SERVER_MIB, SERVER_MIB]
const BUCKET = 'bucket'

const programs = await findPrograms()
export const skip = !programs && 'this host has no micromamba'

export type Steps = Record<string, (t: Test) => Promise<void>>
export type Year = Awaited<ReturnType<typeof openYear>>

/** `openYear` returns when three servers run Debian. */
export async function openYear(t: Test) {
  const { site, debian, ntfy, schedule, ann: owner, servers } = await rentServers(t, SIZES_MIB, 1)
  // Each check for updates takes an emulated machine a quarter of a minute, so they wait until there is a release.
  const release = Promise.withResolvers<void>()
  void schedule.holdChecksUntil(release.promise)
  const registry = await Registry.start(t, join(owner.user.home, 'registry'))
  const storage = await Seaweed.start(programs!, join(owner.user.home, 'storage'))
  t.teardown(() => storage.server.stop())
  const provider = await startProvider(t, 'cloudflare', { lagMs: [1_000, 5_000] })
  /** The servers that are on, the builder first. */
  const living: Server[] = [...servers]
  const authority = await site.authority(() => living[0]!)
  const outside = async (port: number, scheme = 'http') => `${scheme}://${await site.expose(port)}`
  const [hook, api] = [await outside(ntfy.port), new URL(provider.api)]

  const userData = (await owner.read('cluster/user-data.yml')).replace(
    site.registry,
    await outside(registry.port),
  )
  const firstFiles = {
    ...(await owner.files()),
    'cluster/user-data.yml': userData,
    'cluster/cluster.yml':
      'format: 1\nid: "00000000000000aa"\nvariant: default\nextensions: [backup, ingress]\nbuilder: cluster\nwindow: any\nmachines: {}\n',
  }
  await owner.write(firstFiles)
  Object.assign(owner.env, await storage.protect(BUCKET), {
    RESTIC_CACERT: storage.desk.variables.RESTIC_CACERT,
    CLOUDFLARE_API_TOKEN: provider.token,
    CLOUDFLARE_BASE_URL: provider.api.replace(
      api.origin,
      await outside(await behindTls(t, Number(api.port)), 'https'),
    ),
  })
  return {
    ...{ site, debian, ntfy, schedule, registry, provider, authority, owner, firstFiles, living },
    allowChecks: release.resolve,
    /** All servers that were rented, dead ones too. */
    servers,
    /** The owner's words for those of the manual's examples. */
    own: {
      'https://s3.example.com': await outside(storage.server.port, 'https'),
      'https://ntfy.example.com': hook,
      // A ping is a GET, which ntfy takes for a message only at this path.
      'https://checks.example.com/shop': `${hook}/ping/publish`,
      shop: 'reader',
    },
    /** The rows that an app has acknowledged, and has not been seen to lose, with the times of the answers. */
    rows: { reader: new Map(), blog: new Map() } as Partial<Record<AppName, Map<string, number>>>,
    /** The numbers of the messages' lines that a step has expected. */
    expectedLines: new Set<number>(),
    /** The account of each step, for the end of the log. */
    accounts: [] as string[],
  }
}
