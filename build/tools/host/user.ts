import { createHash } from 'node:crypto'
import { mkdir } from 'node:fs/promises'
import { userInfo } from 'node:os'
import { join } from 'node:path'
import { replaceFile } from '#lib/host/durable.ts'
import type { Cache } from '../../cache/host/cache.ts'
import { type User, userFiles } from '../environment.ts'

/** Writes this user's entry for libnss-wrapper, and returns the variables that name its files. */
export async function userVariables(cache: Cache): Promise<Record<string, string>> {
  const { passwd, group } = userFiles(thisUser())
  const folder = await cache.entry('users', createHash('sha256').update(passwd).digest('hex'), async path => {
    await mkdir(path)
    await replaceFile(join(path, 'passwd'), passwd)
    await replaceFile(join(path, 'group'), group)
  })
  return { NSS_WRAPPER_PASSWD: join(folder, 'passwd'), NSS_WRAPPER_GROUP: join(folder, 'group') }
}

function thisUser(): User {
  const [uid, gid] = [process.getuid!(), process.getgid!()]
  try {
    const { username, homedir } = userInfo()
    return { uid, gid, name: username, home: homedir }
  } catch {
    // The host has no entry for this user, as in a container that was started with --user.
    return { uid, gid, name: process.env.USER ?? '', home: process.env.HOME ?? '' }
  }
}
