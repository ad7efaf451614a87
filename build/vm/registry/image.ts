import { createHash } from 'node:crypto'
import { gzipSync } from 'node:zlib'
import { type Header, pack } from 'tar-stream'
import { type Arch, DEFAULT_ARCH } from '#lib/architecture.ts'

/** A blob or manifest as a registry names it: `sha256:HEX`. */
export type Digest = string

/** One image as a registry holds it (OCI image-spec: manifest, config, one layer). */
export interface RegistryImage {
  /** Bytes by digest: the manifest, its config and its layer. */
  blobs: Map<Digest, Uint8Array>
  manifest: Digest
}

/** One name in a layer. It belongs to root unless it says otherwise. */
export type LayerFile = Partial<Header> & { name: string; content?: Uint8Array | string }

/** Media type of an image manifest (OCI image specification). */
export const MANIFEST_TYPE = 'application/vnd.oci.image.manifest.v1+json'
const CONFIG_TYPE = 'application/vnd.oci.image.config.v1+json'
const LAYER_TYPE = 'application/vnd.oci.image.layer.v1.tar+gzip'
const FOLDERS = [
  'bin',
  'dev',
  'etc',
  'home',
  'proc',
  'root',
  'sys',
  'tmp',
  'usr',
  'usr/bin',
  'var',
  'var/tmp',
]
/** The best compression of a larger layer would take many seconds. */
const LARGE_BYTES = 8 * 1024 * 1024
/** The account files of every image. */
export const ACCOUNTS = {
  'etc/group': 'root:x:0:\nnogroup:x:65534:\n',
  'etc/passwd': 'root:x:0:0:root:/root:/bin/sh\nnobody:x:65534:65534:nobody:/:/bin/false\n',
}

/**
 * An image like Docker's `busybox`, made of a static busybox. The same bytes for the same input.
 *
 * @param applets names that busybox answers to, each linked to it in /bin
 * @param epoch time of every file and of the image, seconds since 1970
 */
export async function busyboxImage(
  busybox: Uint8Array,
  applets: readonly string[],
  epoch: number,
  arch: Arch = DEFAULT_ARCH,
): Promise<RegistryImage> {
  const settings = { Env: ['PATH=/bin:/usr/bin'], Cmd: ['sh'] }
  return await imageOf(busyboxFiles(busybox, applets), settings, 'busybox-static', epoch, arch)
}

/**
 * An image of one layer. The same bytes for the same input.
 *
 * @param files a later one replaces an earlier one of its name
 * @param settings the member `config` of the image's configuration
 * @param origin the Debian package that the image is named after
 */
export async function imageOf(
  files: readonly LayerFile[],
  settings: object,
  origin: string,
  epoch: number,
  arch: Arch = DEFAULT_ARCH,
): Promise<RegistryImage> {
  const layer = await layerTar(files, epoch)
  const packed = gzipSync(layer, { level: layer.length > LARGE_BYTES ? 4 : 9 })
  const created = new Date(epoch * 1000).toISOString()
  const config = json({
    architecture: arch,
    os: 'linux',
    created,
    config: settings,
    rootfs: { type: 'layers', diff_ids: [digestOf(layer)] },
    history: [{ created, created_by: `orlop: ${origin} of Debian` }],
  })
  const manifest = json({
    schemaVersion: 2,
    mediaType: MANIFEST_TYPE,
    config: { mediaType: CONFIG_TYPE, digest: digestOf(config), size: config.length },
    layers: [{ mediaType: LAYER_TYPE, digest: digestOf(packed), size: packed.length }],
  })
  const blobs = new Map([manifest, config, packed].map(bytes => [digestOf(bytes), bytes] as const))
  return { blobs, manifest: digestOf(manifest) }
}

/** The digest that names these bytes. */
export function digestOf(bytes: Uint8Array): Digest {
  return `sha256:${createHash('sha256').update(bytes).digest('hex')}`
}

/** The folders and accounts of every image, and busybox with a link in /bin for each applet. */
export function busyboxFiles(busybox: Uint8Array, applets: readonly string[]): LayerFile[] {
  const files: LayerFile[] = []
  for (const name of FOLDERS) {
    const mode = name === 'tmp' || name === 'var/tmp' ? 0o1777 : name === 'root' ? 0o700 : 0o755
    files.push({ name, type: 'directory', mode })
  }
  for (const [name, content] of Object.entries(ACCOUNTS))
    files.push({ name, type: 'file', mode: 0o644, content })
  files.push({ name: 'bin/busybox', type: 'file', mode: 0o755, content: busybox })
  for (const applet of [...new Set(applets)].sort()) {
    if (applet === 'busybox') continue
    if (!/^[A-Za-z0-9._[\]-]+$/.test(applet)) throw new Error(`busybox: invalid applet name '${applet}'`)
    files.push({ name: `bin/${applet}`, type: 'symlink', linkname: 'busybox', mode: 0o777 })
  }
  return files
}

async function layerTar(files: readonly LayerFile[], epoch: number): Promise<Buffer> {
  const tar = pack()
  const common = { uid: 0, gid: 0, mtime: new Date(epoch * 1000) }
  for (const { content, ...header } of new Map(files.map(file => [file.name, file])).values()) {
    if (content === undefined) tar.entry({ ...common, ...header })
    else tar.entry({ ...common, ...header }, Buffer.from(content))
  }
  tar.finalize()
  const chunks: Buffer[] = []
  for await (const chunk of tar as AsyncIterable<Buffer>) chunks.push(chunk)
  return Buffer.concat(chunks)
}

function json(value: unknown): Buffer {
  return Buffer.from(JSON.stringify(value), 'utf8')
}
