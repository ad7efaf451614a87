/** `Needs` names the share of the host that a test takes while it runs. */
export type Needs =
  /** Processes of its own. */
  | 'processes'
  /** A virtual machine at a time. */
  | 'machine'
  /** Three of them, and so everything. */
  | 'machines'

/** `ImageKind` names one of the two images of a system (docs/image.md#two-images-of-one-system). */
export type ImageKind = 'quick' | 'released'

/** A test that is not a unit test: those stand beside the code, need nothing and are not listed. */
export interface Listed {
  /** Its file, or the folder of several. */
  path: string
  needs: Needs
  /**
   * `npm test` runs `quick`, `test:ci` runs `ci`, and `test:full` runs `ci` and `long`. A line of the table says `quick`
   * or `long`; table-ci.ts makes a long file `ci`.
   */
  tier: 'quick' | 'ci' | 'long'
  /** An estimate for an idle host with two cores and no KVM. Measured times are in test/proofs.json. */
  seconds: number
  /** The image that it needs. For a test of machines the default is the released one. */
  image?: ImageKind
  /** `of` lists the folders whose code the test exercises, beside its own. */
  of: readonly string[]
}

export const STORE = ['daemons/etcd', 'daemons/lib/http']
export const V3 = [
  ...STORE,
  'daemons/etcdctl',
  'daemons/lib/http2',
  'daemons/lib/grpc',
  'daemons/lib/etcd/v3',
]
export const FLEET = ['daemons/fleet', 'daemons/fleetctl', 'daemons/lib/fleet', 'daemons/lib/dbus']
export const KEYS = ['daemons/lib/etcd', 'daemons/locksmith', 'daemons/discovery', 'daemons/mesh/units']
export const IMAGE = ['image', 'kernel-config', 'build/rootfs', 'build/fs', 'build/disk', 'build/initrd']
export const EXTENSIONS = ['update-engine/extensions', 'build/extensions', 'image/extensions']
export const SLOTS = ['update-engine', 'image/boot', 'image/initrd', 'build/disk']
export const DOWNLOADS = ['update-engine', 'daemons/lib/http']
export const KITS = ['build/kits', 'build/formats', 'build/disk', 'image/vagrant']
export const CONFIGURATION = ['daemons/cloudinit']
export const MESH = ['daemons/mesh']
export const APPS = ['daemons/apps', 'daemons/lib/apps', 'daemons/fleetctl/apps']
export const HOST = ['build/vm', 'build/cli']
