// The files of a backup besides its data: docs/protocols/apps-backup.md, "Points".

import { UserError } from '../../errors.ts'
import type { UnitBody } from '../../fleet/shapes.ts'
import { parseManifest } from '../archive/manifest.ts'
import type { Head } from '../head.ts'
import type { Revision } from '../revision.ts'
import type { Policy } from './settings.ts'

export const POINT_FILE = 'orlop-point.json'
export const IMAGES_FOLDER = 'images'
const FORMAT = 1

/** `AppManifest` describes a backup of an app. It has the app's secrets. */
export interface AppManifest {
  app: string
  head: Head
  revision: Revision
  /** The `keyOf` of each datum in the backup. None lies within another. */
  data: string[]
  /** By key, the mount point of its file system. */
  disks: Record<string, string>
  /** The keys of the paths like /etc/letsencrypt that another app on the home had too. */
  shared?: string[]
}

/** `ClusterManifest` describes a backup of the cluster's keys. */
export interface ClusterManifest {
  /** An app with data has its revision and `tried` in its own backups. `home` is a host name. */
  apps: (Pick<Head, 'tried'> & {
    name: string
    hasData: boolean
    home?: string
    isUndeployed?: boolean
    revision?: Revision
  })[]
  /** The units of no app. */
  units: UnitBody[]
  /** By key: certificates, logins and the settings of alerts, which a new cluster may keep by the other API. */
  keys: Record<string, string>
  policies: { all: Policy; apps: Record<string, Policy> }
}

/** `encodeManifest` returns the content of `POINT_FILE`. */
export function encodeManifest(manifest: AppManifest | ClusterManifest): string {
  return `${JSON.stringify({ format: FORMAT, ...manifest })}\n`
}

/** `decodeManifest` trusts most of the content, which restic has authenticated. @throws UserError */
export function decodeManifest<T extends AppManifest | ClusterManifest>(text: string): T {
  const { format, ...manifest } = JSON.parse(text)
  if (format !== FORMAT) throw new UserError('the backup was made by a newer release', 'update the machines')
  if ('data' in manifest) parseManifest({ ...manifest, format: 1 })
  return manifest
}

/** `sentImages` returns the references of the images that no registry has. */
export function sentImages({ services }: Revision): string[] {
  return [...new Set(services.flatMap(({ image }) => (image.isSent ? image.reference : [])))]
}

/** `imageFile` names the file of `docker save` in `IMAGES_FOLDER`. */
export function imageFile(reference: string): string {
  return `${reference.replace(/^localhost\//, '').replaceAll(/[/:]/g, '+')}.tar`
}
