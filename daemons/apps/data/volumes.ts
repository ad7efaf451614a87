export interface VolumeInfo {
  Mountpoint: string
  Labels?: Record<string, string> | null
  Options?: Record<string, string> | null
}

/** `Volumes` is the part of Docker's API that data needs. */
export interface Volumes {
  inspectVolume(name: string): Promise<VolumeInfo | undefined>
  createVolume(body: {
    Name: string
    DriverOpts?: Record<string, string>
    Labels?: Record<string, string>
  }): Promise<unknown>
  /** A volume that is absent counts as removed. One that is in use rejects. */
  removeVolume(name: string): Promise<unknown>
}

/** The label of the volumes that were made for an app. Its value is the app's name. */
export const APP_LABEL = 'orlop.app'

/** `folderOf` returns where a volume's files lie, or undefined if they are on a device that only Docker mounts. */
export function folderOf({ Mountpoint, Options }: VolumeInfo): string | undefined {
  const { device, o = '' } = Options ?? {}
  if (device === undefined) return Mountpoint
  return /(^|,)r?bind(,|$)/.test(o) ? device : undefined
}
