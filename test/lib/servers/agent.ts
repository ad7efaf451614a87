// The two ends of a signature on a `Rig`: a builder with the files that it was sent, and the update agent's verification.

import { execFileSync } from 'node:child_process'
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { dirname, join, relative } from 'node:path'
import { describeFailure } from '#lib/errors.ts'
import { silent } from '#lib/progress.ts'
import { Releases } from '../../../build/cluster/host/releases.ts'
import { Keyring } from '../../../build/release/host/keyring.ts'
import { Passphrases } from '../../../build/release/host/passphrase.ts'
import { FolderSource } from '../../../update-engine/agent/host/folder.ts'
import { followRoots, readChannel, readRelease, type Trust } from '../../../update-engine/agent/lookup.ts'
import { judgeRoots } from '../../../update-engine/agent/roots.ts'
import type { Rig } from './rig.ts'

type Files = Map<string, Uint8Array>

const STORED = '/var/lib/update_engine/root.json'

/** `servedBy` returns a server's release folder. */
export function servedBy(rig: Rig, number: number): Files {
  return rig.updates.folders[rig.world.at(number)!.address]!
}

function writeOut(rig: Rig, files: Files): string {
  const folder = mkdtempSync(join(rig.top, '../served-'))
  for (const [path, bytes] of files) {
    mkdirSync(dirname(join(folder, path)), { recursive: true })
    writeFileSync(join(folder, path), bytes)
  }
  return folder
}

/** `accepted` returns the versions of a release folder that a machine's agent would install, or its reason for none. */
export async function accepted(rig: Rig, number: number, files: Files): Promise<string> {
  const server = rig.world.at(number)!
  const bytesOf = (text: string | undefined) => (text === undefined ? undefined : Buffer.from(text))
  const nothing = async () => undefined
  const trust: Trust = {
    async readRoot() {
      const verdict = judgeRoots(
        bytesOf(rig.world.imageRoots[server.version]),
        bytesOf(server.files.get(STORED)),
      )
      if (verdict.kind !== 'trust') throw new Error(`the root document is ${verdict.kind}`)
      return verdict.envelope
    },
    saveRoot: async envelope => void server.files.set(STORED, Buffer.from(envelope).toString()),
    ...{ readChannel: nothing, saveChannel: nothing, forgetChannels: nothing },
  }
  const folder = writeOut(rig, files)
  const source = new FolderSource(folder)
  const look = { source, trust, group: 'stable', now: Date.now(), takesExpired: false, warn() {} }
  try {
    const root = await followRoots(look)
    const versions: string[] = []
    for (const offered of (await readChannel(look, root)).releases)
      versions.push((await readRelease(source, root, offered, 'amd64')).version)
    return versions.join(' ')
  } catch (error) {
    if (describeFailure(error) === undefined) throw error
    return describeFailure(error)!.replace(`${folder}/`, '')
  }
}

/** `releaseFix` has a builder release a new package, with nothing but what the commands have sent it. It returns the version. */
export async function releaseFix(rig: Rig, number: number): Promise<string> {
  const { address, version: running } = rig.world.at(number)!
  const home = mkdtempSync(join(rig.top, '../builder-'))
  const { cluster, keys } = rig.updates.builders[address]!
  mkdirSync(join(home, 'private'))
  execFileSync('tar', ['-xC', home], { input: cluster })
  execFileSync('tar', ['-xC', join(home, 'private')], { input: keys })
  const files = servedBy(rig, number)
  const path = writeOut(rig, files)
  const settings = { id: '', variant: 'default', extensions: [] }
  const plan = { keys: join(home, 'package/keys'), history: ['applied'], shown: String, settings }
  const releases = new Releases(plan, new Passphrases(undefined, undefined), silent, { keys: home, path })
  rig.debian.upload('openssl', 0, false)
  await releases.prolong()
  const version = await releases.make(rig.debian.builder, { isQuick: true, taken: [running] })
  await releases.offer()
  rig.world.imageRoots[version] = `${(await Keyring.read(plan.keys))!.newest.bytes}`
  for (const entry of readdirSync(path, { recursive: true, withFileTypes: true })) {
    const file = join(entry.parentPath, entry.name)
    if (entry.isFile()) files.set(relative(path, file), readFileSync(file))
  }
  return version
}
