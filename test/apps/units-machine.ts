// One machine for the tests of units: the real `Units` with a fake Docker, mesh, store and clock.

import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { setImmediate } from 'node:timers/promises'
import type { Test } from 'tap'
import type { Head } from '#lib/apps/head.ts'
import type { Revision } from '#lib/apps/revision.ts'
import type { AppState } from '#lib/apps/rollout/view.ts'
import { UserError } from '#lib/errors.ts'
import { Docker } from '../../daemons/apps/docker/host/docker.ts'
import { Images } from '../../daemons/apps/docker/host/images.ts'
import { Units, type UnitsOptions } from '../../daemons/apps/units/host/units.ts'
import { FakeDocker } from './lib/docker.ts'

/** `openMachine` returns a machine whose sleeps take no time. `onSleep` plays the world meanwhile. */
export async function openMachine(t: Test, more: Partial<UnitsOptions> = {}) {
  const root = mkdtempSync(`${tmpdir()}/units-`)
  const fake = await FakeDocker.open(root)
  t.teardown(() => fake.close().then(() => rmSync(root, { recursive: true })))
  const docker = new Docker(fake.socketPath)
  const apps = new Map<string, AppState>()
  const world = {
    etcd: 'up' as 'up' | 'down' | 'silent',
    missingData: [] as string[],
    onSleep: (_ms: number): void => {},
    now: 0,
  }
  const [mesh, lines]: [string[], string[]] = [[], []]
  const clock = {
    now: () => world.now,
    async sleep(ms: number, signal?: AbortSignal): Promise<void> {
      await setImmediate()
      if (signal?.aborted) return
      world.now += ms
      world.onSleep(ms)
    },
  }
  const units = new Units({
    ...{ ...more, root, docker, clock },
    images: new Images(docker, fake.command),
    mesh: { set: async (kind, name) => void mesh.push(`${kind} ${name}`) },
    store: {
      apps: () => (world.etcd === 'up' ? apps : undefined),
      unreadable: () => new Map(),
      async read(app) {
        if (world.etcd === 'down') throw new UserError('etcd is unreachable')
        return world.etcd === 'up' ? apps.get(app) : await new Promise<never>(() => {})
      },
    },
    data: {
      async checkData(_app, { made }, keys) {
        const lost = keys.find(key => !made.includes(key) || world.missingData.includes(key))
        if (lost !== undefined) throw new UserError(`${lost} is missing`)
      },
      async checkPaths({ name }) {
        if (world.missingData.includes(name)) throw new UserError(`a path of ${name} is missing`)
      },
    },
  })
  const say = (line: string): void => void lines.push(line)
  const never = new AbortController().signal
  return {
    ...{ root, fake, docker, units, apps, world, mesh, lines, clock },
    create: (unit: string, signal = never) => units.create(`${unit}.service`, say, signal),
    ready: (unit: string, signal = never) => units.ready(`${unit}.service`, say, signal),
    /** Stores these revisions of one app, and gives Docker their images. */
    deploy(revisions: Revision[], more: Partial<Head> = {}): void {
      const { app: name, number } = revisions.at(-1)!
      const numbers = { target: number, good: number, before: 0, last: number }
      const lists = { touched: [], jobsDone: [], made: [], dataPaths: [] }
      const head: Head = { phase: 'running', ...numbers, ...lists, ...more }
      apps.set(name, { name, index: 1, head, revisions: new Map(revisions.map(one => [one.number, one])) })
      for (const { image } of revisions.flatMap(({ services }) => services))
        fake.images.set(image.reference, {
          Id: '',
          Os: 'linux',
          Architecture: 'amd64',
          Config: {},
          RepoDigests: [],
        })
    },
  }
}
