// A made-up Debian for simulated nights, and a builder that makes tiny releases of it.

import { createHash } from 'node:crypto'
import { copyFile, mkdir, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { UserError } from '#lib/errors.ts'
import { type Job, KIT_FILES, PARTS_FILE, type Parts } from '../../build/cluster/builder/job.ts'
import { BuildError } from '../../build/cluster/host/builders.ts'
import { candidateFrom, PackageIndex } from '../../build/deb/index.ts'
import { type Lock, type LockedPackage, lockedOf } from '../../build/deb/lock.ts'
import { resolveGroup } from '../../build/deb/resolve.ts'
import { type Contents, changesBetween, contentsOf, inputsOf } from '../../build/refresh/compare.ts'
import { holdNode, lockHolding } from '../../build/refresh/hold.ts'
import type { FixCheck, FixCheckOptions } from '../../build/refresh/host/look.ts'
import type { Change } from '../../build/refresh/notes.ts'
import { warningsOn } from '../../build/refresh/warnings.ts'
import { DAY_MS } from '../../build/release/time.ts'
import type { Extension } from '../../update-engine/extensions/document.ts'
import { madeUpSlot } from '../lib/release.ts'

export const SOURCES = ['glibc', 'linux', 'openssl', 'sudo', 'systemd']

export interface Upload {
  source: string
  version: number
  at: number
  /** A machine does not start with it. */
  isBroken: boolean
  breaksBuild?: boolean
  /** Its field `Depends`. */
  depends?: string
  withdrawnAt?: number
}

/** `MadeUpDebian` has each upload from its time on. `fault` is the trouble of the day. */
export class MadeUpDebian {
  readonly uploads: Upload[] = []
  fault = { kind: '', since: 0 }
  /** The newest security release of Node. */
  node = '24.24.0'
  /** The true time, whatever the builder's clock says. */
  now: number

  /** Another text makes another system of the same packages. */
  orlop = ''
  /** The builds so far, good or not. */
  builds = 0
  readonly #sources: string[]

  constructor(now: number, sources: string[] = SOURCES) {
    this.now = now
    this.#sources = sources
    for (const source of sources) this.uploads.push({ source, version: 2, at: 0, isBroken: false })
  }

  upload(source: string, at: number, isBroken: boolean): Upload {
    const version = this.uploads.findLast(one => one.source === source)!.version + 1
    this.uploads.push({ source, version, at, isBroken })
    return this.uploads.at(-1)!
  }

  /** Returns the uploads that a release is made of. */
  uploadsIn({ lock }: Contents): Upload[] {
    return lock.packages.map(item => this.#uploadOf(item))
  }

  readonly builder = async (job: Job): Promise<void> => {
    const look = 'contents' in job.packages ? job.packages : await this.#look(job.packages)
    await mkdir(job.out, { recursive: true })
    const system = inputsOf(look.contents) + this.orlop
    const parts: Parts = { look }
    if (!job.isLookOnly && job.last?.system !== system) {
      if (this.fault.kind === 'build fails') throw new UserError('the build has failed: a library is missing')
      this.builds++
      const unfit = this.uploadsIn(look.contents).find(one => one.breaksBuild)
      if (unfit !== undefined) throw new BuildError(`${unfit.source} lacks a library`)
      const blocks = look.contents.lock.packages.map(({ version }, at) => 1000 * at + Number(version))
      const { root, words } = await madeUpSlot(job.out, { version: job.version, blocks })
      await copyFile(root.path, join(job.out, 'root.img'))
      for (const name of ['vmlinuz', 'initrd', ...KIT_FILES]) await writeFile(join(job.out, name), name)
      const { dataSize, verity } = root
      const same = { type: 'extension', version: job.version, arch: job.arch ?? 'amd64', summary: '', verity }
      const extensions = job.extensions.map(name => ({ ...same, name, units: [], packages: [] }) as Extension)
      for (const name of job.extensions) await copyFile(root.path, join(job.out, `${name}.ext`))
      parts.slot = { system, words, dataSize, verity, extensions }
    }
    await writeFile(join(job.out, PARTS_FILE), JSON.stringify(parts))
  }

  async #look({ baseline, dateMin = 0, holds: requests }: FixCheckOptions): Promise<FixCheck> {
    const { kind, since } = this.fault
    if (kind === 'mirror down') throw new UserError('InRelease: status 503')
    if (kind === 'wrong signature') throw new UserError('InRelease: the signature of the index is not valid')
    const dateMs = kind === 'mirror stale' ? since : this.now
    if (Date.now() > dateMs + 7 * DAY_MS) throw new UserError('InRelease: the index expired')
    if (dateMs / 1000 < dateMin) throw new UserError("the mirror's indexes are older than the last release's")
    const index = new PackageIndex()
    const stanzas = this.#sources.map(name => {
      const newest = this.#listed(name, dateMs)
      return stanzaOf(kind === 'version goes down' && name === 'sudo' ? { source: name, version: 1 } : newest)
    })
    index.add('trixie', stanzas.join('\n\n'), 'amd64')
    const date = Math.floor(dateMs / 1000)
    const resolve = (): Lock => {
      const group = { wanted: this.#sources, closure: true, follow: [], exclude: {} }
      const packages = resolveGroup(index, group, 'amd64', 'root').map(lockedOf)
      const suites = [{ name: 'trixie', archive: 'main' as const, date }]
      return { version: 1, date, request: '', suites, groups: { root: this.#sources }, packages }
    }
    const describe = async (kept: readonly LockedPackage[]) =>
      kept.map(item => candidateFrom(item, stanzaOf(this.#uploadOf(item))))
    const { lock, holds } =
      baseline && requests
        ? await lockHolding(index, resolve, {
            baseline: baseline.lock,
            requests,
            metas: [],
            describe,
          })
        : { lock: resolve(), holds: [] }
    const newest = kind === 'node down' ? baseline!.node : this.node
    const heldNode = baseline && holdNode(requests ?? [], baseline.node, newest)
    const node = heldNode?.from ?? newest
    const contents = contentsOf(lock, { variant: undefined, extensions: [] }, node)
    const sources = changesBetween(baseline ?? contents, contents, 'the mirror is behind')
    if (kind === 'mirror half synchronised' && sources.length > 0)
      throw new UserError('a package is not on the mirror')
    const ofNode =
      baseline && baseline.node !== node ? [{ source: 'node', from: baseline.node, to: node }] : []
    const changes = [...sources, ...ofNode].map(changeOf)
    const held = [...holds, ...(heldNode ? [heldNode] : [])].map(hold =>
      hold.cause === 'withdrawn' ? hold : { ...hold, fix: changeOf(hold) },
    )
    const warnings = warningsOn(contents, Date.now())
    if (kind === 'node down')
      warnings.push({
        key: 'node',
        what: "Node's fixes do not arrive",
        why: `Node stays at ${node}: status 503`,
      })
    return { contents, changes, notes: '', warnings, held }
  }

  /** Returns the upload of a source that the mirror has at that time. */
  #listed(source: string, atMs: number): Upload {
    return this.uploads.findLast(
      one => one.source === source && one.at <= atMs && (one.withdrawnAt ?? Infinity) > atMs,
    )!
  }

  #uploadOf({ name, version }: LockedPackage): Upload {
    return this.uploads.find(one => one.source === name && `${one.version}` === version)!
  }
}

function changeOf({ source, from, to }: { source: string; from: string; to: string }): Change {
  return { source, from, to, cves: [], cveCount: 1 }
}

function stanzaOf({ source, version, depends = '' }: Pick<Upload, 'source' | 'version' | 'depends'>): string {
  const sha256 = createHash('sha256').update(`${source} ${version}`).digest('hex')
  const file = `Filename: pool/main/x/${source}/${source}.deb\nSize: 1\nSHA256: ${sha256}`
  return `Package: ${source}\nVersion: ${version}\nArchitecture: amd64\nDepends: ${depends}\n${file}`
}
