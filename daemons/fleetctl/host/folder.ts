import { mkdir } from 'node:fs/promises'
import { dirname } from 'node:path'

const OWNER_ONLY = 0o700

/** `makeFolderOf` creates a file's folder, for its owner only. OpenSSH creates known_hosts, but not its folder. */
export async function makeFolderOf(path: string): Promise<void> {
  // Leave an unexpanded `~` to the OpenSSH client, which finds the home directory by user ID.
  if (path.startsWith('~')) return
  await mkdir(dirname(path), { recursive: true, mode: OWNER_ONLY })
}
