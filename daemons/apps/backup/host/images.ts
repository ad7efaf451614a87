import { mkdir, rm } from 'node:fs/promises'
import { IMAGES_FOLDER, imageFile } from '#lib/apps/backup/manifest.ts'
import { replaceFile } from '#lib/host/durable.ts'
import { namesIn } from '#lib/host/files.ts'
import type { Repository } from '../restic/host/repository.ts'
import type { Context } from './context.ts'
import { BACKUPS_FOLDER } from './places.ts'

/** `imagesFolder` returns where the sent images of an app wait for its backups. */
export function imagesFolder({ root }: Context, name?: string): string {
  return `${root}${BACKUPS_FOLDER}/images${name === undefined ? '' : `/${name}`}`
}

/** `saveImages` keeps the files between backups, so that restic reads each only once. */
export async function saveImages(
  context: Context,
  name: string,
  references: readonly string[],
): Promise<string> {
  const folder = imagesFolder(context, name)
  await mkdir(folder, { recursive: true, mode: 0o700 })
  const present = await namesIn(folder)
  for (const file of present) if (!references.map(imageFile).includes(file)) await rm(`${folder}/${file}`)
  for (const reference of references.filter(one => !present.includes(imageFile(one)))) {
    await context.images.fetch(reference)
    await replaceFile(`${folder}/${imageFile(reference)}`, file => context.images.save(reference, file.fd), {
      mode: 0o600,
    })
  }
  return folder
}

/** `getImage` takes a sent image from a backup, if no machine has it any more. */
export async function getImage(
  { images }: Context,
  { reference, isSent }: { reference: string; isSent: boolean },
  repository: Repository,
  id: string,
): Promise<void> {
  await images.fetch(reference).catch(async error => {
    if (!isSent) throw error
    await repository.dump(id, `/${IMAGES_FOLDER}/${imageFile(reference)}`, bytes =>
      images.load(reference, bytes),
    )
  })
}
