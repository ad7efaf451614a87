import { readdir } from 'node:fs/promises'
import { UserError } from '#lib/errors.ts'
import { textOf } from '#lib/text/decode.ts'
import type { Card } from '../cards.ts'
import { convertInterfaces } from '../netconf.ts'
import { convertNetworkConfig } from '../networkconfig/convert.ts'
import { NOCLOUD, parseNoCloudMetadata } from '../nocloud.ts'
import { METADATA_BYTES_MAX, readInside, USER_DATA_BYTES_MAX } from './files.ts'
import {
  newReading,
  type Reading,
  readPart,
  readUserData,
  takeMetadata,
  takeNetwork,
  warnerOf,
} from './reading.ts'

/** `isNoCloud` tells whether a folder has the files of a NoCloud drive, and not those of a config drive. */
export async function isNoCloud(folder: string): Promise<boolean> {
  // A folder that cannot be listed is read as a config drive, which reports the error.
  const names = await readdir(folder).catch((): string[] => [])
  return !names.includes('openstack') && Object.values(NOCLOUD).some(name => names.includes(name))
}

/** Reads a NoCloud drive that is mounted, or a folder like it. A file that cannot be used does not stop the others. */
export async function readNoCloud(
  folder: string,
  place = folder,
  cards: readonly Card[] = [],
): Promise<Reading> {
  const reading = newReading(place)
  const warn = warnerOf(reading)
  const textIn = async (name: string) => {
    const bytes = await readInside(folder, name, METADATA_BYTES_MAX)
    return bytes === undefined ? undefined : textOf(bytes, name)
  }
  await readUserData(reading, async () => {
    const bytes = await readInside(folder, NOCLOUD.userData, USER_DATA_BYTES_MAX)
    if (bytes === undefined) warn(`the drive has no file ${NOCLOUD.userData}`)
    else if (bytes.length === 0) warn(`${NOCLOUD.userData} is empty`)
    return bytes
  })
  const metadata = await readPart(reading, async () =>
    parseNoCloudMetadata((await textIn(NOCLOUD.metadata)) ?? '', warn),
  )
  const { interfaces, ...rest } = metadata ?? { keys: [] }
  takeMetadata(reading, rest)
  await takeNetwork(reading, async () => {
    const text = await textIn(NOCLOUD.network)
    if (text !== undefined)
      return [NOCLOUD.network, convertNetworkConfig(text, cards, line => warn(`${NOCLOUD.network}: ${line}`))]
    if (interfaces === undefined) return undefined
    return [`${NOCLOUD.metadata}: network-interfaces`, convertInterfaces(interfaces, cards)]
  })
  if (await hasVendorData(folder))
    warn(`${NOCLOUD.vendorData} is ignored: move its settings to the user data`)
  return reading
}

/** Proxmox always writes the file, and leaves it empty. */
async function hasVendorData(folder: string): Promise<boolean> {
  try {
    return ((await readInside(folder, NOCLOUD.vendorData, METADATA_BYTES_MAX))?.length ?? 0) > 0
  } catch (error) {
    // Too long, for example. A damaged drive is reported with the files that count.
    return error instanceof UserError
  }
}
