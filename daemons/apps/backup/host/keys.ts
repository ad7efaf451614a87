import { createInterface } from 'node:readline'
import type { ClusterManifest } from '#lib/apps/backup/manifest.ts'
import { UserError } from '#lib/errors.ts'
import { ErrorCode, hasCode } from '#lib/etcd/errors.ts'
import { EtcdClient } from '#lib/etcd/host/client.ts'
import { type Api, isUsersKey, keysFile, NOT_FOR_TRIALS, type SavedKey } from '../keys.ts'
import type { Repository } from '../restic/host/repository.ts'
import { linkOf } from '../worker/host/link.ts'
import type { Context } from './context.ts'

const REQUEST_MS_MAX = 30_000
const WRITES_AT_ONCE = 32
/** A plan names so many folders of each API, and counts the keys of the others. */
const FOLDERS_NAMED_MAX = 50
/** No certificate of an authority lives longer. Each renewal resets the time. */
const CERTIFICATE_SECONDS = 400 * 86_400

type Create = (key: Buffer, value: Buffer) => Promise<unknown>

/** `writeKeys` gives a new cluster the keys of a backup. A key that exists stays, unless it is a trial's and `replaces` is set. */
export async function writeKeys(
  context: Context,
  repository: Repository,
  id: string,
  manifest: ClusterManifest,
  { isTrial, hasKeys, replaces = false }: { isTrial: boolean; hasKeys: boolean; replaces?: boolean },
): Promise<void> {
  for (const [key, value] of Object.entries(manifest.keys)) {
    // A trial that is made real gets them then.
    if (NOT_FOR_TRIALS.includes(key) ? isTrial : hasKeys) continue
    const ttl = key.startsWith('/_orlop/acme/') &&
      !key.endsWith('/account_key') && { ttlSeconds: CERTIFICATE_SECONDS }
    await context.keys
      .set(
        key,
        value,
        { ...(!replaces && { prevExist: false }), ...ttl },
        AbortSignal.timeout(REQUEST_MS_MAX),
      )
      .catch(unlessTaken)
  }
  if (hasKeys) return
  const [link, fleetPrefix] = [await linkOf(context.etcd), await context.fleetPrefix()]
  for (const api of await apisIn(repository, id)) {
    const { create, close } = await (api === 2 ? openV2 : openV3)(link, replaces)
    const write = ({ name, value }: SavedKey) =>
      create(Buffer.from(name, 'latin1'), Buffer.from(value, 'base64')).catch((error: Error) => {
        throw new UserError(`etcd does not take the key ${JSON.stringify(name)} of v${api}: ${error.message}`)
      })
    await repository
      .dump(id, `/${keysFile(api)}`, async input => {
        const wave: SavedKey[] = []
        for await (const line of createInterface({ input })) {
          const key = JSON.parse(line) as SavedKey
          if (isUsersKey(key.name, fleetPrefix, api) && wave.push(key) >= WRITES_AT_ONCE)
            await Promise.all(wave.splice(0).map(write))
        }
        await Promise.all(wave.map(write))
      })
      .finally(close)
  }
}

/** `keyLines` counts the user's keys that `writeKeys` would write, by their first folder. */
export async function keyLines(context: Context, repository: Repository, id: string): Promise<string[]> {
  const [fleetPrefix, lines] = [await context.fleetPrefix(), [] as string[]]
  for (const api of await apisIn(repository, id)) {
    const counts = new Map<string, number>()
    await repository.dump(id, `/${keysFile(api)}`, async input => {
      for await (const line of createInterface({ input })) {
        const { name } = JSON.parse(line) as SavedKey
        if (!isUsersKey(name, fleetPrefix, api)) continue
        const top = /^\/*[^/]*/.exec(name)![0]
        const folder = counts.has(top) || counts.size < FOLDERS_NAMED_MAX ? top : 'all others'
        counts.set(folder, (counts.get(folder) ?? 0) + 1)
      }
    })
    const list = [...counts].map(([folder, count]) => `${folder} (${count})`)
    if (list.length > 0) lines.push(`keys of etcd's v${api}: ${list.join(', ')}`)
  }
  return lines
}

/** `readKeysBack` fails for a backup whose keys are damaged, before any of them is written. @throws ResticError */
export async function readKeysBack(repository: Repository, id: string): Promise<void> {
  for (const api of await apisIn(repository, id)) await repository.readBack(id, `/${keysFile(api)}`)
}

async function apisIn(repository: Repository, id: string): Promise<Api[]> {
  const files = (await repository.run(['ls', '--no-lock', id, '/'])).map(({ name }) => name)
  return ([2, 3] as Api[]).filter(api => files.includes(keysFile(api)))
}

async function openV2(
  link: Awaited<ReturnType<typeof linkOf>>,
  replaces: boolean,
): Promise<{ create: Create; close(): void }> {
  const client = new EtcdClient({ ...link, headerTimeoutMs: REQUEST_MS_MAX })
  const create: Create = (key, value) => {
    const [path, dir] = [key.toString().replace(/\/$/, ''), key.toString().endsWith('/')]
    return client.keys
      .set(path, value.toString(), { ...((!replaces || dir) && { prevExist: false }), dir })
      .catch(unlessTaken)
  }
  return { create, close: () => client.close() }
}

async function openV3(
  link: Awaited<ReturnType<typeof linkOf>>,
  replaces: boolean,
): Promise<{ create: Create; close(): void }> {
  const { V3Client } = await import('#lib/etcd/v3/host/client.ts')
  const { Compare_CompareTarget, KV } = await import('#lib/etcd/v3/generated/kv_pb.js')
  const client = new V3Client(link)
  const create: Create = (key, value) => {
    const isAbsent = {
      key,
      target: Compare_CompareTarget.MOD,
      targetUnion: { case: 'modRevision' as const, value: 0n },
    }
    const put = { request: { case: 'requestPut' as const, value: { key, value } } }
    return client.call(
      KV.method.txn,
      { compare: replaces ? [] : [isAbsent], success: [put] },
      { isRepeatable: true },
    )
  }
  return { create, close: () => client.close() }
}

function unlessTaken(error: unknown): void {
  if (!hasCode(error, ErrorCode.alreadyExists) && !hasCode(error, ErrorCode.notFile)) throw error
}
