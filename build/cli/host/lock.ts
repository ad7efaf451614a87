import { existsSync } from 'node:fs'
import { access, constants } from 'node:fs/promises'
import { join } from 'node:path'
import { UserError } from '#lib/errors.ts'
import { Cache } from '../../cache/host/cache.ts'
import { ignoredFiles, LOCK, refreshLock } from '../../deb/host/repository.ts'
import { ownFolder } from '../../host/data.ts'
import type { Command } from '../command.ts'

export const lockCommand: Command = {
  name: 'lock',
  summary: 'update the locked versions of the Debian packages in the image',
  usage: '[--json]',
  flags: { json: { type: 'boolean', help: 'print the changes as JSON' } },
  operands: { min: 0, max: 0 },
  examples: [
    [
      'npm run orlop -- lock',
      'run it after Debian updates or a change to image/packages.json, then commit image/packages.lock.json',
    ],
  ],
  async run(parsed, context) {
    const own = ownFolder(context.root)
    const folder = existsSync(join(own, 'image')) ? join(own, 'image') : own
    await access(folder, constants.W_OK).catch(cause => {
      const hint = own === context.root ? 'run this as its owner' : 'run this in a folder of your own'
      throw new UserError(`cannot write the lock in ${folder}`, hint, { cause })
    })
    const { lock, changes } = await refreshLock(context.root, {
      cache: await Cache.open(),
      progress: context.progress,
      signal: context.signal,
    })
    for (const line of await ignoredFiles(context.root)) context.progress.note(line)
    if (own !== context.root && existsSync(join(own, LOCK)))
      context.progress.note(`${join(own, LOCK)} applies to commands that are run in ${own}`)
    if (parsed.set('json')) {
      context.print(JSON.stringify({ date: lock.date, packages: lock.packages.length, changes }))
      return 0
    }
    for (const change of changes) context.print(change)
    const date = new Date(lock.date * 1000).toISOString().slice(0, 10)
    context.print(
      `${lock.packages.length} packages as of ${date}, ${changes.length === 0 ? 'nothing changed' : `${changes.length} changes`}`,
    )
    return 0
  },
}
