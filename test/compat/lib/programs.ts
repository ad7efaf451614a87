import { existsSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { silent } from '#lib/progress.ts'
import { Cache } from '../../../build/cache/host/cache.ts'
import { findMirrors } from '../../../build/deb/host/apt.ts'
import { readLock } from '../../../build/deb/host/repository.ts'
import { Tools } from '../../../build/tools/host/tools.ts'

/** Programs of the original to compare with, by their paths. */
export interface Originals {
  etcdctl: string
  server: string
  /** The load generator of benchmarks. */
  wrk: string
}

const ROOT = resolve(import.meta.dirname, '../../..')
/** Groups of the lock. */
const GROUP = 'originals'
const GROUP_V3 = 'originals-v3'

/** The originals: those of the locked Debian packages, or others named by ORLOP_ETCDCTL, ORLOP_ETCD_SERVER, ORLOP_WRK. */
export async function findOriginals(env: NodeJS.ProcessEnv): Promise<Originals> {
  const { programs } = await openOriginals()
  return present({
    etcdctl: env.ORLOP_ETCDCTL || join(programs, 'etcdctl'),
    server: env.ORLOP_ETCD_SERVER || join(programs, 'etcd'),
    wrk: env.ORLOP_WRK || join(programs, 'wrk'),
  })
}

/** The programs of the original etcd 3.5, by their paths. */
export interface OriginalsV3 {
  etcdctl: string
  etcdutl: string
  server: string
}

/** The locked etcd 3.5, or the programs named by ORLOP_ETCDCTL_V3, ORLOP_ETCDUTL_V3 and ORLOP_ETCD_SERVER_V3. */
export async function findOriginalsV3(env: NodeJS.ProcessEnv = process.env): Promise<OriginalsV3> {
  const { programs } = await openOriginals(GROUP_V3)
  return present({
    etcdctl: env.ORLOP_ETCDCTL_V3 || join(programs, 'etcdctl'),
    etcdutl: env.ORLOP_ETCDUTL_V3 || join(programs, 'etcdutl'),
    server: env.ORLOP_ETCD_SERVER_V3 || join(programs, 'etcd'),
  })
}

function present<T extends Record<string, string>>(found: T): T {
  for (const path of Object.values(found)) {
    if (!existsSync(path)) throw new Error(`${path}, a program to compare with, is not there`)
  }
  return found
}

/** All programs of the locked Debian packages that tests compare with. */
export async function openOriginals(group: string = GROUP): Promise<Tools> {
  const context = { cache: await Cache.open(), mirrors: findMirrors, progress: silent }
  return await Tools.open(await readLock(ROOT), context, group)
}
