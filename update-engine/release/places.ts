import { ARCH } from './channel.ts'

// These paths are relative to a mirror's base URL. Any web server that supports range requests can be a mirror.

/** The document of a root. */
export function rootPath(version: number): string {
  return `root/${version}.json`
}

/** The document of a channel. */
export function channelPath(channel: string, arch: string = ARCH): string {
  return `channel/${arch}/${channel}.json`
}

/** The folder of a release. */
export function releaseFolder(version: string, arch: string = ARCH): string {
  return `release/${arch}/${version}`
}

/** The document in the folder of a release; it names the other files. */
export const RELEASE_FILE = 'release.json'
