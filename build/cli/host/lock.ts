import { existsSync } from 'node:fs'
import { access, constants } from 'node:fs/promises'
import { join } from 'node:path'
import { ARCHS, type Arch, DEFAULT_ARCH } from '#lib/architecture.ts'
import { UserError } from '#lib/errors.ts'
import { Cache } from '../../cache/host/cache.ts'
import { ignoredFiles, refreshLock } from '../../deb/host/repository.ts'
import { lockPath } from '../../deb/lock.ts'
import { ownFolder } from '../../host/data.ts'
import type { Command } from '../command.ts'
import { ARCH_FLAG, archOption } from './arch.ts'

export const lockCommand: Command = {
  name: 'lock',
  summary: 'update the locked versions of the Debian packages in the image',
  usage: '[--arch NAME] [--json]',
  flags: {
    arch: { ...ARCH_FLAG, help: 'update only this architecture (default: each that has a lock here)' },
    json: { type: 'boolean', help: 'print the changes as JSON' },
  },
  operands: { min: 0, max: 0 },
  examples: [
    [
      'npm run orlop -- lock',
      'run it after Debian updates or a change to image/packages.json, then commit the locks in image/',
    ],
  ],
  async run(parsed, context) {
    const own = ownFolder(context.root)
    const folder = existsSync(join(own, 'image')) ? join(own, 'image') : own
    await access(folder, constants.W_OK).catch(cause => {
      const hint = own === context.root ? 'run this as its owner' : 'run this in a folder of your own'
      throw new UserError(`cannot write the lock in ${folder}`, hint, { cause })
    })
    const { root, progress, signal } = context
    const cache = await Cache.open()
    const only = archOption(parsed)
    const locks: { arch: Arch; date: number; packages: number; changes: string[] }[] = []
    for (const arch of only === undefined ? archsInUse(own) : [only]) {
      const { lock, changes } = await refreshLock(root, { arch, cache, progress, signal })
      locks.push({ arch, date: lock.date, packages: lock.packages.length, changes })
      const path = join(own, lockPath(arch))
      if (own !== root && existsSync(path))
        progress.note(`${path} applies to commands that are run in ${own}`)
    }
    for (const line of await ignoredFiles(root)) progress.note(line)
    if (parsed.set('json')) {
      const [first, ...others] = locks
      context.print(JSON.stringify({ ...first, others }))
      return 0
    }
    for (const { arch, date, packages, changes } of locks) {
      const prefix = arch === DEFAULT_ARCH ? '' : `${arch}: `
      const day = new Date(date * 1000).toISOString().slice(0, 10)
      const outcome = changes.length === 0 ? 'nothing changed' : `${changes.length} changes`
      for (const line of [...changes, `${packages} packages as of ${day}, ${outcome}`])
        context.print(prefix + line)
    }
    return 0
  },
}

/** A user who builds only for the default architecture needs no second lock, and may have a mirror without it. */
function archsInUse(own: string): Arch[] {
  return ARCHS.filter(arch => arch === DEFAULT_ARCH || existsSync(join(own, lockPath(arch))))
}
