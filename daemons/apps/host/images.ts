import { runDocker } from '#lib/apps/images/host/command.ts'
import { sentParts } from '#lib/apps/images/image.ts'
import type { KeyStore } from '#lib/etcd/store.ts'
import { systemClock as clock } from '#lib/time/host/clock.ts'
import { Courier, imageRoutes } from '../api/host/images.ts'
import { loginRoutes } from '../api/host/logins.ts'
import type { Sites } from '../api/host/sites.ts'
import { pullAhead } from '../docker/host/ahead.ts'
import type { Docker } from '../docker/host/docker.ts'
import { Images } from '../docker/host/images.ts'
import { PulledImages } from '../docker/host/pulled.ts'
import { ImageRecords } from '../docker/host/records.ts'
import { SentImages } from '../docker/host/sent.ts'
import type { LocalFleet } from '../fleet/host/fleet.ts'
import { Logins } from '../store/logins.ts'
import type { AppStore } from '../store/store.ts'
import type { Surroundings } from './surroundings.ts'

/** A pulled image is kept for this many rounds after its plan, which may wait for a build or for an answer. */
const PLAN_ROUNDS = 60

interface Dependencies {
  machineId: string
  docker: Docker
  keys: KeyStore
  store: AppStore
  fleet: LocalFleet
  sites: Sites
}

/** `openImageParts` puts together all that pulls, sends and removes images. Their work ends with the signal. */
export async function openImageParts(
  { machineId, docker, keys, store, fleet, sites }: Dependencies,
  { root, docker: words, roundMs, log }: Surroundings,
  signal: AbortSignal,
) {
  const command = { words, signal }
  const records = await ImageRecords.open({ path: `${root}/var/lib/appd/images.json`, log })
  const logins = new Logins({ keys, clock, onChange: () => images.retryNow() })
  const pulled = new PulledImages(docker, records, PLAN_ROUNDS * roundMs)
  const images: Images = new Images(docker, words, { pulled, loginFor: registry => logins.of(registry) })
  const sent = new SentImages(docker, command, records)
  const courier = new Courier({
    root,
    machineId,
    fleet,
    images: sent,
    command,
    peer: id => sites.peer(id),
    log,
  })
  /** Gets an image of either kind. */
  const fetch: Images['fetch'] = (reference, ...rest) =>
    sentParts(reference) ? courier.fetch(reference, rest[0]) : images.fetch(reference, ...rest)
  store.onChange(() => void records.note(store))
  void logins.run(signal)
  void courier.keep(store, clock, roundMs, signal)
  void pullAhead({ root, machineId, store, fleet, images, clock, roundMs, log }, signal)
  const routes = [...imageRoutes(sent, courier), ...loginRoutes(logins, docker)]
  const silent = (): void => {}
  const forBackups = {
    fetch: (reference: string) => fetch(reference, silent),
    save: (reference: string, output: number) => runDocker(command, ['save', '--', reference], { output }),
    load: (reference: string, bytes: AsyncIterable<Uint8Array>) => sent.load(reference, bytes),
    secure: (reference: string) => courier.secure(reference, silent),
  }
  return { images, courier, fetch, forBackups, routes, records, sweepers: [sent, pulled] }
}

export type ImageParts = Awaited<ReturnType<typeof openImageParts>>
