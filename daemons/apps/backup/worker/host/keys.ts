import { createWriteStream } from 'node:fs'
import { rm } from 'node:fs/promises'
import { pipeline } from 'node:stream/promises'
import { UserError } from '#lib/errors.ts'
import { V3Client } from '#lib/etcd/v3/host/client.ts'
import { CopyError, checkedBlobs, V2Source, V3Source } from '../../../../etcdctl/client.ts'
import { type Api, keysFile, type SavedKey } from '../../keys.ts'
import type { KeysOrder } from '../orders.ts'
import { linkOf } from './link.ts'

const SNAPSHOT_FILE = 'etcd.db'
const SNAPSHOT_MS_MAX = 30 * 60_000

/** `saveKeys` writes all keys without a TTL, and etcd's snapshot. It returns a note for each part that it cannot read. */
export async function saveKeys({ etcd, folder }: KeysOrder): Promise<string[]> {
  const link = { ...(await linkOf(etcd)), flag: 'from' as const }
  const notes: string[] = []
  const write = async (name: string, content: AsyncIterable<string | Uint8Array>): Promise<void> => {
    try {
      await pipeline(content, createWriteStream(`${folder}/${name}`, { mode: 0o600 }))
    } catch (error) {
      await rm(`${folder}/${name}`, { force: true })
      throw error
    }
  }
  for (const api of [2, 3] as Api[]) {
    const plan = {
      from: api,
      to: api,
      path: undefined,
      prefix: api === 2 ? '/' : '',
      fleet: '/',
      requestBytesMax: 0,
    }
    const source = api === 2 ? new V2Source(link, plan) : new V3Source(link, plan)
    const lines = async function* () {
      for await (const { name, value, life, isFilled } of source.read(await source.open()))
        if (life === undefined && !isFilled)
          yield `${JSON.stringify({ name, value: Buffer.from(value).toString('base64') } satisfies SavedKey)}\n`
    }
    try {
      await write(keysFile(api), lines())
    } catch (error) {
      // An etcd may lack one API, and fleet's user may not read all keys. Any other failure fails the backup.
      if (!(error instanceof CopyError)) throw error
      if (error.kind === 'refused')
        notes.push(`fleet's user cannot read all keys of v${api}, so they are left out`)
      else if (error.kind !== 'other API') throw new UserError(`etcd cannot be read: ${error.message}`)
    } finally {
      source.close()
    }
  }
  // A snapshot comes from one member.
  const own =
    link.endpoints.find(url => /^https?:\/\/(127\.0\.0\.1|localhost)[:/]/.test(url)) ?? link.endpoints[0]!
  const client = new V3Client({ ...link, endpoints: [own] })
  await write(SNAPSHOT_FILE, checkedBlobs(client, AbortSignal.timeout(SNAPSHOT_MS_MAX)))
    .catch((error: Error) => notes.push(`etcd's snapshot is left out: ${error.message}`))
    .finally(() => client.close())
  return notes
}
