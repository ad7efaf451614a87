import { rmSync } from 'node:fs'
import { mkdir, rm } from 'node:fs/promises'
import { dirname } from 'node:path'
import { replaceFile } from '#lib/host/durable.ts'
import { isThere, readIfThere } from '#lib/host/files.ts'
import { systemClock as clock } from '#lib/time/host/clock.ts'
import { Wakeup } from '#lib/time/wakeup.ts'
import type { Exchange } from '../../api/host/exchange.ts'
import type { Route } from '../../api/host/server.ts'
import { KeyFolder } from '../../store/folder.ts'
import type { Watcher } from '../../world.ts'
import { ALERTS_KEY, decodeSettings, encodeSettings, isSet, type Settings } from '../settings.ts'
import { Complaints, LOOKS_PER_MINUTE, METRICS_FILE, type Neighbours, type Place, Switch } from './common.ts'
import type { Observer } from './observer.ts'

const COPY_FILE = '/var/lib/appd/alerts.json'

/**
 * `openAlertParts` starts the alerts and the metrics. Their work ends with the signal. Until either is wanted it only
 * watches the settings, and loads no other code.
 */
export async function openAlertParts(
  neighbours: Neighbours,
  around: Place,
  signal: AbortSignal,
): Promise<Watcher & { routes: Route[] }> {
  const [listeners, wakeup] = [new Set<() => void>(), new Wakeup()]
  const copy = new SettingsCopy(around.root + COPY_FILE)
  let isRead = false
  const folder: KeyFolder<Settings> = new KeyFolder(ALERTS_KEY, {
    ...{ keys: neighbours.keys, clock },
    decode: (text, name) => (name === 'settings' ? decodeSettings(text) : undefined),
    onChange() {
      isRead = true
      wakeup.request()
      for (const listener of [...listeners]) listener()
    },
  })
  const settings = (): Settings | undefined => {
    const known = isRead ? folder.values.get('settings') : copy.settings
    return known && isSet(known) ? known : undefined
  }
  let loaded: Promise<Observer> | undefined
  const observer = (): Promise<Observer> =>
    (loaded ??= import('./observer.ts').then(({ Observer }) => new Observer(neighbours, around)))
  const sender = new Switch(signal, async until => {
    const { Sender } = await import('./sender.ts')
    await new Sender(neighbours, around, await observer(), settings).run(until)
  })
  const exporter = new Switch(signal, async until => {
    const { exportMetrics } = await import('./exporter.ts')
    await exportMetrics(neighbours, around, await observer(), until)
  })
  // Figures that an earlier daemon left must not pass for today's.
  const forget = (): void => rmSync(around.root + METRICS_FILE, { force: true })
  const complaints = new Complaints('alerts', around.log)
  const chores = async (): Promise<void> => {
    sender.set(settings() !== undefined)
    exporter.set(await isThere(around.root + dirname(METRICS_FILE)))
    if (isRead) await copy.save(settings())
  }
  forget()
  signal.addEventListener('abort', forget)
  await complaints.guard(() => copy.load())
  void folder.run(signal)
  void (async () => {
    for (; !signal.aborted; await wakeup.wait(clock, around.roundMs / LOOKS_PER_MINUTE, signal))
      await complaints.guard(chores)
  })()
  return {
    routes: routesOf(neighbours, around, observer),
    // Settings that this release cannot read may be those of a newer one, whose daemons need the unit.
    isWanted: () =>
      isRead
        ? settings() !== undefined || (folder.indexes.has('settings') && !folder.values.has('settings'))
        : undefined,
    onChange(listener) {
      listeners.add(listener)
      return () => void listeners.delete(listener)
    },
  }
}

function routesOf(neighbours: Neighbours, around: Place, observer: () => Promise<Observer>): Route[] {
  const route = (method: string, path: string, bodyOf: (exchange: Exchange) => Promise<object>): Route => ({
    ...{ method, path },
    answer: async exchange => exchange.send(await bodyOf(exchange)),
  })
  const load = () => import('./routes.ts')
  return [
    route('GET', '/v1/health', async () => (await observer()).health()),
    route('GET', '/v1/alerts', async () => (await load()).show(neighbours)),
    route('POST', '/v1/alerts', async exchange =>
      (await load()).change(neighbours, around, await exchange.json()),
    ),
  ]
}

/** `SettingsCopy` keeps the settings on disk, for a daemon that starts while etcd is away. */
class SettingsCopy {
  settings: Settings | undefined
  readonly #path: string
  #text = ''

  constructor(path: string) {
    this.#path = path
  }

  async load(): Promise<void> {
    this.#text = `${(await readIfThere(this.#path)) ?? ''}`
    this.settings = decodeSettings(this.#text)
  }

  async save(settings: Settings | undefined): Promise<void> {
    const text = settings === undefined ? '' : encodeSettings(settings)
    if (text === this.#text) return
    await mkdir(dirname(this.#path), { recursive: true })
    await (text === '' ? rm(this.#path, { force: true }) : replaceFile(this.#path, text, { mode: 0o600 }))
    this.#text = text
  }
}
