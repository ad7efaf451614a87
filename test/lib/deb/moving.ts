// Debian's real packages, behind a security index that a test signs and changes.

import { createHash } from 'node:crypto'
import { mkdtempDisposable, readFile, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { pipeline } from 'node:stream/promises'
import { gunzipSync, gzipSync } from 'node:zlib'
import { silent } from '#lib/progress.ts'
import { Cache } from '../../../build/cache/host/cache.ts'
import { readApt } from '../../../build/deb/host/apt.ts'
import { openDeb, walkTar } from '../../../build/deb/host/archive.ts'
import { unxz } from '../../../build/deb/host/compression.ts'
import { fetchPackages } from '../../../build/deb/host/fetch.ts'
import { readLock } from '../../../build/deb/host/repository.ts'
import { supplyOf } from '../../../build/deb/host/supply.ts'
import { NotFoundError, Transport } from '../../../build/deb/host/transport.ts'
import { chooseMirrors, escapePath, type Mirrors } from '../../../build/deb/mirrors.ts'
import { root } from '../../../build/place.ts'
import { makeDeb, type TarItem } from './deb.ts'
import { FakeMirror, makeKey, publish, signRelease, stanza } from './mirror.ts'
import { storeXz } from './xz.ts'

const SUITE = 'trixie-security'
const COMPONENTS = ['main', 'non-free-firmware']
const DISTS = `/debian-security/dists/${SUITE}`
const WEEK_MS = 7 * 86_400_000
/** The boot needs its program, and its package is small. */
const VICTIM = { name: 'dbus-broker', program: './usr/bin/dbus-broker-launch' }

const sha256 = (bytes: Uint8Array) => createHash('sha256').update(bytes).digest('hex')
const fieldOf = (stanza: string, name: string) => new RegExp(`^${name}: (.*)`, 'm').exec(stanza)?.[1]

/** `MovingDebian` begins as Debian was before its last fix of `held`. */
export class MovingDebian {
  readonly mirror: FakeMirror
  /** The key for the user's image/keys. */
  readonly key: Awaited<ReturnType<typeof makeKey>>
  /** The sources whose security updates are held back. */
  readonly held = new Set(['openssl'])
  /** It answers 503 to everything, or 404 for the packages that have this in their paths. */
  isDown = false
  lacks: string | undefined
  readonly #upstream: Mirrors
  readonly #transport: Transport
  readonly #stanzas = new Map<string, string[]>()
  #planted = ''
  #uploads = 0

  private constructor(mirror: FakeMirror, key: MovingDebian['key'], upstream: Mirrors) {
    this.mirror = mirror
    this.key = key
    this.#upstream = upstream
    this.#transport = new Transport(upstream)
    mirror.trick = ({ url = '' }, response, own) => {
      const [, security, path] = /^\/debian(-security)?(\/.*)$/.exec(url) ?? []
      if (this.isDown) response.writeHead(503).end()
      else if (path === undefined || (this.lacks && url.includes(this.lacks))) response.writeHead(404).end()
      else if (own !== undefined || url.startsWith(DISTS)) return false
      else
        this.#transport
          .get(`${security ? upstream.security : upstream.main}${path}`)
          .then(answer => pipeline(answer, response))
          .catch(error => {
            if (response.headersSent) response.destroy()
            else response.writeHead(error instanceof NotFoundError ? 404 : 502).end()
          })
      return true
    }
  }

  static async start(t: { teardown(end: () => unknown): void }): Promise<MovingDebian> {
    // Never the defaults: without a mirror of its own this host has nothing to forward to.
    const upstream = chooseMirrors((await readApt()).sources, process.env)
    const debian = new MovingDebian(await FakeMirror.start(), await makeKey(), upstream)
    t.teardown(() => {
      debian.mirror.stop()
      debian.#transport.close()
    })
    for (const component of COMPONENTS)
      debian.#stanzas.set(component, await debian.#index(`${upstream.security}/dists/${SUITE}/${component}`))
    await debian.#publishTesting()
    await debian.publish()
    return debian
  }

  get port(): number {
    return Number(new URL(this.mirror.url).port)
  }

  /** The variables that lead a build to it, and to nothing else. */
  variables(url = this.mirror.url): Record<string, string> {
    return {
      ORLOP_DEBIAN_MIRROR: `${url}/debian`,
      ORLOP_DEBIAN_SECURITY_MIRROR: `${url}/debian-security`,
      ORLOP_DEBIAN_SNAPSHOT: 'off',
      ORLOP_NODE_MIRROR: 'off',
      no_proxy: new URL(url).hostname,
    }
  }

  /** Returns the version of a package in the real security index. */
  fixed(name: string): string {
    return fieldOf(this.#stanzas.get('main')!.find(one => fieldOf(one, 'Package') === name)!, 'Version')!
  }

  /** Signs the index as it is now. */
  async publish({ secret = this.key.secret, at = Date.now() } = {}): Promise<void> {
    const sums = COMPONENTS.map(component => {
      const isHeld = (stanza: string) => this.held.has(fieldOf(stanza, 'Filename')!.split('/').at(-2)!)
      const stanzas = [...this.#stanzas.get(component)!.filter(one => !isHeld(one))]
      const index = storeXz(
        Buffer.from(`${[...stanzas, component === 'main' ? this.#planted : ''].join('\n\n')}\n`),
      )
      const path = `${component}/binary-amd64/Packages.xz`
      this.mirror.files.set(`${DISTS}/${path}`, index)
      return ` ${sha256(index)} ${index.length} ${path}`
    })
    const dates = [
      `Date: ${new Date(at).toUTCString()}`,
      `Valid-Until: ${new Date(at + WEEK_MS).toUTCString()}`,
    ]
    const text = [
      `Codename: ${SUITE}`,
      `Components: ${COMPONENTS.join(' ')}`,
      ...dates,
      'SHA256:',
      ...sums,
      '',
    ]
    this.mirror.files.set(`${DISTS}/InRelease`, Buffer.from(await signRelease(text.join('\n'), secret)))
  }

  /** Publishes a higher version of dbus-broker, whose changelog names `CVE-2099-000N`. A broken one does not start. */
  async upload(state: 'broken' | 'good'): Promise<string> {
    const real = (await readLock(root)).packages.find(({ name }) => name === VICTIM.name)!
    const base = real.suite === SUITE ? this.#upstream.security : this.#upstream.main
    await using folder = await mkdtempDisposable(join(tmpdir(), 'orlop-deb-'))
    const file = join(folder.path, 'real.deb')
    await writeFile(file, await this.#transport.read(`${base}/${escapePath(real.path)}`))
    const version = `${real.version}+test${++this.#uploads}`
    const entry = `${VICTIM.name} (${version}) ${SUITE}; urgency=high\n\n  * Mend CVE-2099-000${this.#uploads}.\n\n -- Test <test@example.org>  ${new Date().toUTCString()}\n\n`
    const deb = await openDeb(file)
    const items: TarItem[] = []
    await walkTar(file, deb.data, ({ name, type, mode, linkname }, bytes) => {
      let content: Uint8Array | string = bytes
      if (name === VICTIM.program && state === 'broken') content = '#!/bin/sh\nexit 1\n'
      if (name.endsWith('/changelog.Debian.gz')) content = gzipSync(entry + gunzipSync(bytes))
      items.push({ name, type, mode, linkname, ...(type === 'file' && { content }) })
    })
    let control = ''
    await walkTar(file, deb.control, ({ name }, bytes) => {
      if (name === './control') control = bytes.toString().replace(/^Version: .*/m, `Version: ${version}`)
    })
    const bytes = await makeDeb({ name: VICTIM.name, items, control, compression: 'gz' })
    const path = `pool/updates/main/d/${VICTIM.name}/${VICTIM.name}_${version}_amd64.deb`
    this.mirror.files.set(`/debian-security/${path}`, bytes)
    this.#planted = `${control.trim()}\nFilename: ${path}\nSize: ${bytes.length}\nSHA256: ${sha256(bytes)}`
    await this.publish()
    return version
  }

  /** `testing` has the locked runc and never expires, so that the builder's warnings do not depend on the real one. */
  async #publishTesting(): Promise<void> {
    const runc = (await readLock(root)).packages.find(({ name }) => name === 'runc')!
    const fields = {
      Depends: runc.needs ?? '',
      Filename: runc.path,
      Size: `${runc.size}`,
      SHA256: runc.sha256,
    }
    const packages = stanza(runc.name, runc.version, fields)
    await publish(this.mirror, { suite: 'testing', packages, secret: this.key.secret })
    for (const [path, bytes] of [...this.mirror.files]) this.mirror.files.set(`/debian${path}`, bytes)
    const debs = await fetchPackages([runc], {
      cache: await Cache.open(),
      progress: silent,
      mirrors: supplyOf(root, { progress: silent })(await readLock(root)),
    })
    this.mirror.files.set(`/debian/${runc.path}`, await readFile(debs.get(runc.sha256)!))
  }

  async #index(url: string): Promise<string[]> {
    const text = (await unxz(await this.#transport.read(`${url}/binary-amd64/Packages.xz`))).toString()
    return text.split('\n\n').filter(one => one.trim() !== '')
  }
}
