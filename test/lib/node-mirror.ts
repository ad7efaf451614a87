import { createHash } from 'node:crypto'
import { mkdir, readFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { buffer } from 'node:stream/consumers'
import { gzipSync } from 'node:zlib'
import type { PrivateKey } from 'openpgp'
import type { Test } from 'tap'
import { pack } from 'tar-stream'
import { pinnedNode } from '../../build/bundle/host/pinned.ts'
import type { LockedNode } from '../../build/deb/lock.ts'
import { FakeMirror, makeKey, signRelease } from './deb/mirror.ts'

export interface MockRelease {
  /** True by default. */
  isSecurity?: boolean
  date?: string
  /** By default a `fakeNode`. */
  binary?: Buffer
  /** Stands for the whole tarball. */
  tarball?: Buffer
  /** By default the mock's own key. */
  secret?: PrivateKey
  /** The time of the signature, in seconds since the epoch. */
  signedAt?: number
}

/** The Node project's download folder on 127.0.0.1, with a release key of its own. */
export interface NodeMirror {
  /** Its `url` is the value for `ORLOP_NODE_MIRROR`. */
  mirror: FakeMirror
  /** The public release key, for `image/keys/node`. */
  armored: string
  /** Adds a release with its tarball and signed sums, or replaces it. Returns what a lock would say of it. */
  publish(version: string, release?: MockRelease): Promise<LockedNode>
}

/** Starts a mirror whose index lists only the pinned Node. The caller stops it. */
export async function openNodeMirror(): Promise<NodeMirror> {
  const [mirror, key] = await Promise.all([FakeMirror.start(), makeKey()])
  const rows = new Map<string, object>()
  const list = (version: string, security: boolean, date = '2027-01-12'): void => {
    rows.set(version, { version: `v${version}`, date, files: ['linux-x64'], lts: 'Krypton', security })
    mirror.files.set('/index.json', Buffer.from(JSON.stringify([...rows.values()].reverse())))
  }
  list(pinnedNode().version, false)
  const publish = async (version: string, release: MockRelease = {}): Promise<LockedNode> => {
    const name = `node-v${version}-linux-x64`
    const tarball = release.tarball ?? (await nodeTarball(version, release.binary ?? fakeNode(version)))
    const sha256 = createHash('sha256').update(tarball).digest('hex')
    const sums = [
      `${'a'.repeat(64)}  ${name}-musl.tar.gz`,
      `${sha256}  ${name}.tar.gz`,
      `${'b'.repeat(64)}  ${name}.tar.xz`,
      `${'c'.repeat(64)}  win-x64/node.exe`,
    ]
    const signed = await signRelease(sums.join('\n'), release.secret ?? key.secret, release.signedAt)
    mirror.files.set(`/v${version}/${name}.tar.gz`, tarball)
    mirror.files.set(`/v${version}/SHASUMS256.txt.asc`, Buffer.from(signed))
    list(version, release.isSecurity ?? true, release.date)
    return { version, sha256 }
  }
  return { mirror, armored: key.armored, publish }
}

/** Starts a mirror, has the repository at `root` trust its key, and names it in the environment until the test ends. */
export async function startNodeMirror(t: Pick<Test, 'teardown'>, root: string): Promise<NodeMirror> {
  const mock = await openNodeMirror()
  await mkdir(join(root, 'image/keys/node'), { recursive: true })
  await writeFile(join(root, 'image/keys/node/test.asc'), mock.armored)
  Object.assign(process.env, { ORLOP_NODE_MIRROR: mock.mirror.url, no_proxy: '127.0.0.1' })
  t.teardown(() => {
    // The variable is not deleted, because its default is the real host.
    process.env.ORLOP_NODE_MIRROR = 'off'
    mock.mirror.stop()
  })
  return mock
}

/** A release's tarball, as the Node project lays it out. */
export async function nodeTarball(version: string, binary: Buffer): Promise<Buffer> {
  const top = `node-v${version}-linux-x64`
  const mtime = new Date(0)
  const tar = pack()
  tar.entry({ name: `${top}/`, type: 'directory', mtime })
  tar.entry({ name: `${top}/LICENSE`, mtime }, 'MIT')
  tar.entry({ name: `${top}/bin/npm`, type: 'symlink', linkname: '../lib/npm-cli.js', mtime })
  tar.entry({ name: `${top}/bin/node`, mode: 0o755, mtime }, binary)
  tar.entry({ name: `${top}/README.md`, mtime }, 'Node.js')
  tar.finalize()
  return gzipSync(await buffer(tar), { level: 1 })
}

/** A script that `refreshNode` takes for Node: it prints a version, and has ICU data without items. It cannot be packed. */
export function fakeNode(version: string): Buffer {
  const icu = Buffer.alloc(36)
  icu.set([32, 0, 0xda, 0x27])
  icu.write('CmnD', 12)
  return Buffer.concat([Buffer.from(`#!/bin/sh\necho v${version}\nexit\n`), icu])
}

/** The pinned Node with another `process.version` of the same length. Unlike a `fakeNode` it can be packed and run. */
export async function relabelledNode(version: string): Promise<Buffer> {
  const pinned = pinnedNode()
  if (version.length !== pinned.version.length)
    throw new Error(`${version} is not as long as ${pinned.version}`)
  const bytes = await readFile(pinned.path)
  // The label lies in the startup snapshot, after its length. Node compares its other copies, so those must stay.
  const head = `${String.fromCharCode(version.length + 1)}\0\0\0v`
  const at = bytes.indexOf(head + pinned.version)
  if (at === -1) throw new Error("the pinned Node's snapshot has no process.version")
  bytes.write(version, at + head.length)
  return bytes
}
