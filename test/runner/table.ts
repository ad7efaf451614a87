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

const STORE = ['daemons/etcd', 'daemons/lib/http']
const FLEET = ['daemons/fleet', 'daemons/fleetctl', 'daemons/lib/fleet', 'daemons/lib/dbus']
const IMAGE = ['image', 'kernel-config', 'build/rootfs', 'build/fs', 'build/disk', 'build/initrd']
const EXTENSIONS = ['update-engine/extensions', 'build/extensions', 'image/extensions']
const SLOTS = ['update-engine', 'image/boot', 'image/initrd', 'build/disk']
const DOWNLOADS = ['update-engine', 'daemons/lib/http']
const KITS = ['build/kits', 'build/formats', 'build/disk', 'image/vagrant']
const CONFIGURATION = ['daemons/cloudinit']
const MESH = ['daemons/mesh']
const HOST = ['build/vm', 'build/cli']

export const LISTED: readonly Listed[] = [
  { path: 'test/cli/usage.test.ts', needs: 'processes', tier: 'quick', seconds: 5, of: ['build/cli'] },
  { path: 'test/cli/input.test.ts', needs: 'processes', tier: 'quick', seconds: 15, of: ['build'] },
  { path: 'test/cli/packages.test.ts', needs: 'processes', tier: 'quick', seconds: 10, of: ['build/deb'] },
  { path: 'test/etcd/single.test.ts', needs: 'processes', tier: 'quick', seconds: 5, of: STORE },
  { path: 'test/etcd/cluster.test.ts', needs: 'processes', tier: 'quick', seconds: 10, of: STORE },
  { path: 'test/locksmith/', needs: 'processes', tier: 'quick', seconds: 20, of: ['daemons/locksmith'] },
  {
    path: 'test/release/update.test.ts',
    needs: 'processes',
    tier: 'quick',
    seconds: 10,
    of: ['build/release', 'update-engine'],
  },
  {
    path: 'test/release/patch.test.ts',
    needs: 'processes',
    tier: 'quick',
    seconds: 5,
    of: ['build/release'],
  },
  {
    path: 'test/release/waiting.test.ts',
    needs: 'processes',
    tier: 'quick',
    seconds: 5,
    of: ['update-engine'],
  },
  { path: 'test/release/mirrors.test.ts', needs: 'processes', tier: 'quick', seconds: 12, of: DOWNLOADS },
  {
    path: 'test/release/client.test.ts',
    needs: 'processes',
    tier: 'quick',
    seconds: 5,
    of: ['update-engine'],
  },
  { path: 'test/server/', needs: 'processes', tier: 'quick', seconds: 15, of: ['update-engine'] },
  { path: 'test/mesh/daemon.test.ts', needs: 'processes', tier: 'quick', seconds: 25, of: MESH },
  { path: 'test/mesh/network.test.ts', needs: 'processes', tier: 'quick', seconds: 8, of: MESH },
  { path: 'test/vm/demonstration.test.ts', needs: 'machines', tier: 'quick', seconds: 240, of: HOST },

  { path: 'test/release/mirrors-real.test.ts', needs: 'processes', tier: 'long', seconds: 30, of: DOWNLOADS },
  {
    path: 'test/release/storm.test.ts',
    needs: 'processor',
    tier: 'long',
    seconds: 60,
    of: ['update-engine'],
  },
  { path: 'test/release/', needs: 'processes', tier: 'long', seconds: 20, of: ['build/release'] },
  { path: 'test/cli/secret.test.ts', needs: 'processes', tier: 'long', seconds: 20, of: HOST },
  { path: 'test/cli/disk.test.ts', needs: 'processes', tier: 'long', seconds: 15, of: ['build/cache'] },
  { path: 'test/mesh/sim-long.test.ts', needs: 'processor', tier: 'long', seconds: 60, of: MESH },
  { path: 'test/mesh/firewall.test.ts', needs: 'processes', tier: 'long', seconds: 15, of: MESH },
  { path: 'test/mesh/linked.test.ts', needs: 'processes', tier: 'long', seconds: 35, of: MESH },
  { path: 'test/etcd/', needs: 'processes', tier: 'long', seconds: 15, of: STORE },
  { path: 'test/cluster/', needs: 'processes', tier: 'long', seconds: 30, of: STORE },
  { path: 'test/compat/', needs: 'processes', tier: 'long', seconds: 20, of: [...STORE, 'daemons/journald'] },
  { path: 'test/vm/binary.test.ts', needs: 'processes', tier: 'long', seconds: 30, of: ['build/bundle'] },
  {
    path: 'test/vm/certificates.test.ts',
    needs: 'processes',
    tier: 'long',
    seconds: 15,
    of: ['build/bundle', 'daemons/lib/tls'],
  },
  { path: 'test/vm/reproducible.test.ts', needs: 'processes', tier: 'long', seconds: 300, of: IMAGE },
  {
    path: 'test/server-page/',
    needs: 'processes',
    tier: 'long',
    seconds: 60,
    of: ['update-engine/server'],
  },
  { path: 'test/planted/', needs: 'processes', tier: 'long', seconds: 120, of: ['update-engine', 'build'] },
  { path: 'test/kits/vagrant-up.test.ts', needs: 'machines', tier: 'long', seconds: 400, of: KITS },
  { path: 'test/kits/pages.test.ts', needs: 'processes', tier: 'long', seconds: 400, of: ['docs', ...KITS] },
  { path: 'test/kits/', needs: 'processes', tier: 'long', seconds: 60, of: KITS },
  { path: 'test/package/', needs: 'processes', tier: 'long', seconds: 30, of: ['build/bundle', 'build/cli'] },
  { path: 'test/sim/campaign.test.ts', needs: 'processor', tier: 'long', seconds: 460, of: STORE },
  { path: 'test/sim/campaign-fleet.test.ts', needs: 'processor', tier: 'long', seconds: 65, of: FLEET },
  { path: 'test/vm/machine.test.ts', needs: 'machine', tier: 'long', seconds: 30, of: HOST },
  {
    path: 'test/vm/own-keys.test.ts',
    needs: 'machine',
    tier: 'long',
    seconds: 400,
    of: ['build/secure-boot', 'build/bootloader'],
  },
  {
    path: 'test/vm/secure-boot.test.ts',
    needs: 'machine',
    tier: 'long',
    seconds: 250,
    of: [...IMAGE, 'build/bootloader'],
  },
  { path: 'test/vm/pxe.test.ts', needs: 'machine', tier: 'long', seconds: 400, of: [...KITS, 'build/pxe'] },
  { path: 'test/vm/foreign-dhcp.test.ts', needs: 'machine', tier: 'long', seconds: 200, of: ['build/pxe'] },
  {
    path: 'test/vm/variants.test.ts',
    needs: 'machine',
    tier: 'long',
    seconds: 150,
    of: ['image/variants', 'build/variants'],
  },
  {
    path: 'test/vm/screen.test.ts',
    needs: 'machine',
    tier: 'long',
    seconds: 240,
    of: [...IMAGE, 'build/kits'],
  },
  {
    path: 'test/vm/stranger.test.ts',
    needs: 'machine',
    tier: 'long',
    seconds: 360,
    of: ['build/deb', 'build/tools', 'build/bundle'],
  },
  { path: 'test/vm/write-log.test.ts', needs: 'machine', tier: 'long', seconds: 10, of: ['test/powercut'] },
  { path: 'test/vm/grub-choice.test.ts', needs: 'machine', tier: 'long', seconds: 60, of: SLOTS },
  { path: 'test/vm/slot-fallback.test.ts', needs: 'machine', tier: 'long', seconds: 200, of: SLOTS },
  { path: 'test/vm/powercut.test.ts', needs: 'machine', tier: 'long', seconds: 300, of: SLOTS },
  { path: 'test/vm/update.test.ts', needs: 'machine', tier: 'long', seconds: 600, of: SLOTS },
  {
    path: 'test/vm/install.test.ts',
    needs: 'machine',
    tier: 'long',
    seconds: 200,
    of: ['update-engine/install', 'build/kits', 'image/initrd'],
  },
  {
    path: 'test/vm/iso.test.ts',
    needs: 'machine',
    tier: 'long',
    seconds: 400,
    of: ['update-engine/install', 'build/kits', 'build/fs'],
  },
  { path: 'test/vm/extension.test.ts', needs: 'machine', tier: 'long', seconds: 200, of: EXTENSIONS },
  {
    path: 'test/vm/powercut-extension.test.ts',
    needs: 'machine',
    tier: 'long',
    seconds: 200,
    of: EXTENSIONS,
  },
  {
    path: 'test/vm/cluster/extensions.test.ts',
    needs: 'machines',
    tier: 'long',
    seconds: 120,
    of: EXTENSIONS,
  },
  { path: 'test/vm/extension-update.test.ts', needs: 'machine', tier: 'long', seconds: 300, of: EXTENSIONS },
  {
    path: 'test/vm/decisions.test.ts',
    needs: 'machine',
    tier: 'long',
    seconds: 550,
    of: [...SLOTS, 'daemons/locksmith'],
  },
  { path: 'test/vm/released-update.test.ts', needs: 'machine', tier: 'long', seconds: 450, of: SLOTS },
  { path: 'test/vm/before-updates.test.ts', needs: 'machine', tier: 'long', seconds: 500, of: SLOTS },
  { path: 'test/vm/powercut-update.test.ts', needs: 'machine', tier: 'long', seconds: 500, of: SLOTS },
  {
    path: 'test/vm/provision.test.ts',
    needs: 'machine',
    tier: 'long',
    seconds: 200,
    of: ['daemons/cloudinit'],
  },
  { path: 'test/vm/system.test.ts', needs: 'machine', tier: 'long', seconds: 150, of: [...IMAGE, 'docs'] },
  { path: 'test/vm/container-host.test.ts', needs: 'machine', tier: 'long', seconds: 420, of: IMAGE },
  { path: 'test/vm/full-state.test.ts', needs: 'machine', tier: 'long', seconds: 400, of: IMAGE },
  {
    path: 'test/vm/tutorial.test.ts',
    needs: 'machines',
    tier: 'long',
    seconds: 600,
    of: ['docs', ...FLEET, ...MESH],
  },
  {
    path: 'test/vm/production.test.ts',
    needs: 'machines',
    tier: 'long',
    seconds: 700,
    of: ['docs', ...STORE, ...MESH],
  },
  { path: 'test/vm/clone.test.ts', needs: 'machines', tier: 'long', seconds: 250, of: IMAGE },
  { path: 'test/vm/powercut-reset.test.ts', needs: 'machine', tier: 'long', seconds: 400, of: IMAGE },
  { path: 'test/vm/data-disk.test.ts', needs: 'machine', tier: 'long', seconds: 400, of: CONFIGURATION },
  { path: 'test/vm/proxmox.test.ts', needs: 'machine', tier: 'long', seconds: 400, of: CONFIGURATION },
  { path: 'test/vm/configured.test.ts', needs: 'machine', tier: 'long', seconds: 300, of: KITS },
  { path: 'test/vm/sectors.test.ts', needs: 'machine', tier: 'long', seconds: 450, of: [...SLOTS, ...KITS] },
  { path: 'test/vm/iso-metal.test.ts', needs: 'machine', tier: 'long', seconds: 330, of: KITS },
  { path: 'test/vm/metal.test.ts', needs: 'machine', tier: 'long', seconds: 400, of: IMAGE },
  { path: 'test/vm/controllers.test.ts', needs: 'machines', tier: 'long', seconds: 400, of: IMAGE },
  { path: 'test/vm/support.test.ts', needs: 'machine', tier: 'long', seconds: 420, of: ['daemons/support'] },
  {
    path: 'test/vm/shipped-extensions.test.ts',
    needs: 'machine',
    tier: 'long',
    seconds: 600,
    of: EXTENSIONS,
  },
  { path: 'test/vm/etcd.test.ts', needs: 'machine', tier: 'long', seconds: 60, of: [...STORE, 'image'] },
  {
    path: 'test/vm/cluster/',
    needs: 'machines',
    tier: 'long',
    seconds: 120,
    of: [...HOST, ...STORE, ...FLEET],
  },
  { path: 'test/vm/mesh/network.test.ts', needs: 'machines', tier: 'long', seconds: 450, of: MESH },
  { path: 'test/vm/mesh/guard.test.ts', needs: 'machines', tier: 'long', seconds: 800, of: MESH },
  { path: 'test/vm/mesh/flannel.test.ts', needs: 'machines', tier: 'long', seconds: 350, of: MESH },
  { path: 'test/vm/mesh/closing.test.ts', needs: 'machines', tier: 'long', seconds: 900, of: MESH },
  { path: 'test/vm/fleet/', needs: 'machines', tier: 'long', seconds: 180, of: FLEET },
  { path: 'test/vm/', needs: 'machine', tier: 'long', seconds: 100, of: [...IMAGE, ...HOST] },
]

/**
 * `FILLERS` lists the longer tests that only calculate. They run while the machines of `npm test` wait, in this order: a
 * short one suits the moment before the boots.
 */
export const FILLERS: readonly string[] = [
  'update-engine/release/fuzz.test.ts',
  'test/sim/sim.test.ts',
  'test/fleet/sim.test.ts',
  'daemons/etcd/raft/soak.test.ts',
  'test/locksmith/sim.test.ts',
  'test/mesh/sim.test.ts',
  'daemons/etcd/member/cluster.test.ts',
  'update-engine/server/rollout/simulation.test.ts',
  'daemons/etcd/wal/crash.test.ts',
]

/** `lookUp` returns a test file's line in the table, or undefined for a unit test. The first line that fits counts. */
export function lookUp(path: string): Listed | undefined {
  return LISTED.find(({ path: place }) => (place.endsWith('/') ? path.startsWith(place) : path === place))
}
