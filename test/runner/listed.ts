/** `Needs` names the share of the host that a test takes while it runs. */
export type Needs =
  /** Processes of its own, which wait for one another most of the time. */
  | 'processes'
  /** Processors, and what others leave of them will do. */
  | 'processor'
  /** A virtual machine at a time. */
  | 'machine'
  /** Three of them, and so everything. */
  | 'machines'

/** A test that is no unit test: those stand beside the code, need nothing and are not listed. */
export interface Listed {
  /** Its file, or the folder of several. */
  path: string
  needs: Needs
  /** `quick`: each `npm test` runs it. `long`: `npm run test:full`. */
  tier: 'quick' | 'long'
  /** `seconds` is the test's time on an idle host with two cores and no KVM. */
  seconds: number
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
