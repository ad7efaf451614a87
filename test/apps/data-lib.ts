import { mkdir, mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { Test } from 'tap'
import type { Datum, Revision } from '#lib/apps/revision.ts'
import { AppData } from '../../daemons/apps/data/host/data.ts'
import type { VolumeInfo, Volumes } from '../../daemons/apps/data/volumes.ts'

/** `FolderVolumes` keeps volumes in folders, as Docker's driver `local` does. */
class FolderVolumes implements Volumes {
  readonly all = new Map<string, VolumeInfo>()
  readonly #root: string

  constructor(root: string) {
    this.#root = root
  }

  pathOf(name: string): string {
    return join(this.#root, 'volumes', name, '_data')
  }

  async inspectVolume(name: string): Promise<VolumeInfo | undefined> {
    return this.all.get(name)
  }

  async createVolume({ Name, Labels }: Parameters<Volumes['createVolume']>[0]): Promise<void> {
    await mkdir(this.pathOf(Name), { recursive: true })
    this.all.set(Name, { Mountpoint: this.pathOf(Name), Labels: Labels ?? null })
  }

  async removeVolume(name: string): Promise<void> {
    this.all.delete(name)
    await rm(join(this.pathOf(name), '..'), { recursive: true, force: true })
  }
}

/** `machineFor` returns the data of a machine whose disk is a folder of the test. */
export async function machineFor(t: Test, name: string, other?: AppData) {
  const root = await mkdtemp(join(tmpdir(), 'orlop-data-'))
  t.teardown(() => rm(root, { recursive: true, force: true }))
  const volumes = new FolderVolumes(root)
  const lines: string[] = []
  const home = { id: name, name }
  const data: AppData = new AppData({
    root,
    machine: home,
    volumes,
    fetchUpload: ({ upload }) => other!.readUpload(upload),
    log: line => lines.push(line),
  })
  return { root, volumes, lines, home, data }
}

/** `revisionWith` returns a revision with a volume, a folder, a folder within that, a file, and `more`. */
export function revisionWith(app: string, ...more: Datum[]): Revision {
  const path = (kind: 'file' | 'folder', name: string): Datum => ({
    kind,
    path: `/var/lib/apps/${app}/project/${name}`,
    source: `/laptop/${name}`,
  })
  const volume: Datum = { kind: 'volume', name: `${app}_db`, isExternal: false }
  const data = [
    volume,
    path('folder', 'media'),
    path('folder', 'media/cache'),
    path('file', 'acme.json'),
    ...more,
  ]
  const choices = { routes: {}, scale: {}, data: [] }
  return { app, number: 1, choices, services: [], data, ports: [], routes: [] }
}
