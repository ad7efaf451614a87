import { mkdir, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import type { Test } from 'tap'
import { type Progress, silent } from '#lib/progress.ts'
import { Cache } from '../../../build/cache/host/cache.ts'
import { refreshLock } from '../../../build/deb/host/repository.ts'
import { useEnvironment } from '../environment.ts'
import { lockedAs, makeDeb } from './deb.ts'
import { FakeMirror, makeKey, publish, stanza } from './mirror.ts'

const key = await makeKey()

const REQUEST = {
  architecture: 'amd64',
  suites: [
    { name: 'trixie', archive: 'main', components: ['main'] },
    { name: 'trixie-security', archive: 'security', components: ['main'] },
  ],
  groups: {
    root: { wanted: ['shell'] },
    kernel: { wanted: ['linux'], closure: false, follow: ['linux-*'] },
    initrd: { wanted: ['box'] },
    tools: { wanted: ['tool'] },
  },
}

/** Package → its version, and what it depends on. */
export type Offer = Record<string, string | [version: string, depends: string]>

/** The packages that `startDebian` begins with. */
export const OFFER: Offer = {
  shell: ['1', 'lib'],
  lib: '1',
  linux: ['1', 'linux-1'],
  'linux-1': '1',
  box: '1',
  tool: '1',
  extra: '1',
}

/** A small Debian on 127.0.0.1, and a checkout whose lock was made from it. */
export interface SmallDebian {
  mirror: FakeMirror
  root: string
  cache: Cache
  /** Collects its notes in `notes`. */
  progress: Progress
  notes: string[]
  /** Every package that the mirror ever had, by its path. */
  history: Map<string, Buffer>
  /** Replaces all packages of the mirror. `more` has those of further suites, by their names. */
  offer(main: Offer, security?: Offer, more?: Record<string, Offer>): Promise<void>
}

/** Starts a small Debian, and names it in the environment until the test ends. */
export async function startDebian(t: Test): Promise<SmallDebian> {
  const mirror = await FakeMirror.start()
  t.teardown(() => mirror.stop())
  const folder = t.testdir()
  useEnvironment(t, {
    ...process.env,
    ORLOP_DEBIAN_MIRROR: mirror.url,
    ORLOP_DEBIAN_SECURITY_MIRROR: mirror.url,
    ORLOP_DEBIAN_SNAPSHOT: 'off',
    no_proxy: '127.0.0.1',
  })
  const root = join(folder, 'checkout')
  await mkdir(join(root, 'image/keys'), { recursive: true })
  await writeFile(join(root, 'image/keys/test.asc'), key.armored)
  await writeFile(join(root, 'image/packages.json'), JSON.stringify(REQUEST))
  const history = new Map<string, Buffer>()
  const offer = async (
    main: Offer,
    security: Offer = {},
    more: Record<string, Offer> = {},
  ): Promise<void> => {
    mirror.files.clear()
    await publishOffer(mirror, 'trixie', main, history)
    await publishOffer(mirror, 'trixie-security', security, history)
    for (const [suite, its] of Object.entries(more)) await publishOffer(mirror, suite, its, history)
  }
  await offer(OFFER)
  const cache = await Cache.open(join(folder, 'cache'))
  await refreshLock(root, { cache, progress: silent })
  const notes: string[] = []
  return {
    mirror,
    root,
    cache,
    progress: { ...silent, note: line => notes.push(line) },
    notes,
    history,
    offer,
  }
}

async function publishOffer(
  mirror: FakeMirror,
  suite: string,
  offer: Offer,
  history: Map<string, Buffer>,
): Promise<void> {
  const stanzas: string[] = []
  for (const [name, value] of Object.entries(offer)) {
    const [version, depends] = typeof value === 'string' ? [value] : value
    // The look for fixes wants this program among the tools, though it never runs it for packages as small as these.
    const items = [{ name: name === 'xz' ? './usr/bin/xz' : `./${name}`, content: version }]
    const control = `Package: ${name}\nVersion: ${version}\nArchitecture: amd64\nDepends: ${depends ?? ''}\n`
    const bytes = await makeDeb({ name, items, control, compression: 'none' })
    const path = `pool/${suite === 'trixie-security' ? 'updates/' : ''}main/${name[0]}/${name}/${name}_${version}_amd64.deb`
    const fields = { Filename: path, Size: String(bytes.length), SHA256: lockedAs(name, bytes).sha256 }
    stanzas.push(stanza(name, version, depends === undefined ? fields : { ...fields, Depends: depends }))
    mirror.files.set(`/${path}`, bytes)
    history.set(path, bytes)
  }
  await publish(mirror, { suite, packages: stanzas.join('\n'), secret: key.secret })
}
