// A made-up Debian for simulated nights, and a builder that makes tiny releases of it.

import { createHash } from 'node:crypto'
import { copyFile, mkdir, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { UserError } from '#lib/errors.ts'
import { type Job, KIT_FILES, PARTS_FILE, type Parts } from '../../build/cluster/builder/job.ts'
import { type Contents, changesBetween, contentsOf, inputsOf } from '../../build/refresh/compare.ts'
import type { Look, LookWish } from '../../build/refresh/host/look.ts'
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
}

/** `MadeUpDebian` has each upload from its time on. `fault` is the trouble of the day. */
export class MadeUpDebian {
  readonly uploads: Upload[] = []
  fault = { kind: '', since: 0 }
  /** The newest security release of Node. */
  node = '24.24.0'
  /** The true time, whatever the builder's clock says. */
  now: number

  constructor(now: number) {
    this.now = now
    for (const source of SOURCES) this.uploads.push({ source, version: 2, at: 0, isBroken: false })
  }

  upload(source: string, at: number, isBroken: boolean): void {
    const version = this.uploads.findLast(one => one.source === source)!.version + 1
    this.uploads.push({ source, version, at, isBroken })
  }

  /** Returns the uploads that a release is made of. */
  uploadsIn({ lock }: Contents): Upload[] {
    return lock.packages.flatMap(({ name, version }) =>
      this.uploads.filter(one => one.source === name && `${one.version}` === version),
    )
  }

  readonly builder = async (job: Job): Promise<void> => {
    const look = 'contents' in job.packages ? job.packages : this.#look(job.packages)
    await mkdir(job.out, { recursive: true })
    const system = inputsOf(look.contents)
    const parts: Parts = { look }
    if (!job.isLookOnly && job.last?.system !== system) {
      if (this.fault.kind === 'build fails') throw new UserError('the build has failed: a library is missing')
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

  #look({ baseline, dateMin = 0 }: LookWish): Look {
    const { kind, since } = this.fault
    if (kind === 'mirror down') throw new UserError('InRelease: status 503')
    if (kind === 'wrong signature') throw new UserError('InRelease: the signature of the index is not valid')
    const dateMs = kind === 'mirror stale' ? since : this.now
    if (Date.now() > dateMs + 7 * DAY_MS) throw new UserError('InRelease: the index expired')
    if (dateMs / 1000 < dateMin) throw new UserError("the mirror's indexes are older than the last release's")
    const packages = SOURCES.map(name => {
      const newest = this.uploads.findLast(one => one.source === name && one.at <= dateMs)!
      const version = `${kind === 'version goes down' && name === 'sudo' ? 1 : newest.version}`
      const sha256 = createHash('sha256').update(`${name} ${version}`).digest('hex')
      const path = `pool/main/x/${name}/${name}.deb`
      return { name, version, architecture: 'amd64', size: 1, sha256, suite: 'trixie', path }
    })
    const date = Math.floor(dateMs / 1000)
    const suites = [{ name: 'trixie', archive: 'main' as const, date }]
    const lock = { version: 1 as const, date, request: '', suites, groups: { root: SOURCES }, packages }
    const node = kind === 'node down' ? baseline!.node : this.node
    const contents = contentsOf(lock, { variant: undefined, extensions: [] }, node)
    const sources = changesBetween(baseline ?? contents, contents, 'the mirror is behind')
    if (kind === 'mirror half synchronised' && sources.length > 0)
      throw new UserError('a package is not on the mirror')
    const changes = sources.map(({ source, from, to }) => ({ source, from, to, cves: [], cveCount: 1 }))
    const warnings = warningsOn(contents, Date.now())
    if (kind === 'node down')
      warnings.push({
        key: 'node',
        what: "Node's fixes do not arrive",
        why: `Node stays at ${node}: status 503`,
      })
    return { contents, changes, notes: '', warnings }
  }
}
