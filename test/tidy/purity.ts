import { resolveImport } from './arrows.ts'
import { importsOf, programOf } from './scan.ts'
import type { Source } from './sources.ts'

/**
 * Decisions and codecs must be pure, so that they can be tested in every case and simulated. In the code that machines
 * run, that applies to everything but `host/`, the programs themselves, and the page.
 */
const IN_MACHINES = /^(daemons|update-engine)\//
const OUTSIDE_BY_NATURE = /\/(host|page)\/|\/main\.ts$|\.test\.ts$/
/** `DOORS` lists files that only re-export. */
const DOORS = ['daemons/etcd/client.ts', 'daemons/journald/mod.ts']

/**
 * `IN_BUILDER` lists the builder's pure files, which decide while the others do the I/O. A folder covers all its files.
 */
const IN_BUILDER: readonly string[] = [
  'build/bundle/programs.ts',
  'build/cli/calling.ts',
  'build/cli/command.ts',
  'build/cli/terminal.ts',
  'build/deb/aptconf.ts',
  'build/deb/ar.ts',
  'build/deb/control.ts',
  'build/deb/dependency.ts',
  'build/deb/index.ts',
  'build/deb/lock.ts',
  'build/deb/mirrors.ts',
  'build/deb/request.ts',
  'build/deb/resolve.ts',
  'build/deb/version.ts',
  'build/disk/gpt.ts',
  'build/disk/layout.ts',
  'build/disk/uuid.ts',
  'build/fs/cpio.ts',
  'build/kernel/cmdline.ts',
  'build/kernel/index.ts',
  'build/kernel/nearest.ts',
  'build/kernel/options.ts',
  'build/kernel/package.ts',
  'build/kernel/rules.ts',
  'build/kits/text/',
  'build/pxe/dnsmasq.ts',
  'build/pxe/machines.ts',
  'build/pxe/route.ts',
  'build/pxe/script.ts',
  'build/pxe/template.ts',
  'build/release/keyfile.ts',
  'build/release/next-channel.ts',
  'build/release/pieces.ts',
  'build/release/roots.ts',
  'build/release/signing.ts',
  'build/release/status.ts',
  'build/release/time.ts',
  'build/release/trial.ts',
  'build/release/waves.ts',
  'build/rootfs/accounts.ts',
  'build/rootfs/entry.ts',
  'build/rootfs/glob.ts',
  'build/rootfs/layout.ts',
  'build/rootfs/ldcache.ts',
  'build/rootfs/prune.ts',
  'build/rootfs/put.ts',
  'build/rootfs/recipe.ts',
  'build/rootfs/strict.ts',
  'build/rootfs/sysusers.ts',
  'build/rootfs/tree.ts',
  'build/rootfs/unitfile.ts',
  'build/rootfs/var.ts',
  'build/tools/layout.ts',
  'build/tools/loader.ts',
  'build/vm/machine/arguments.ts',
  'build/vm/cluster/config.ts',
  'build/vm/cluster/members.ts',
  'build/vm/cluster/ruby.ts',
  'build/vm/cluster/userdata.ts',
  'build/vm/machine/credentials.ts',
  'build/vm/machine/plan.ts',
  'build/vm/qmp/protocol.ts',
  'build/vm/machine/slices.ts',
  'build/vm/machine/ssh-arguments.ts',
  'build/vm/switch/address.ts',
  'build/vm/switch/control.ts',
  'build/vm/switch/delay.ts',
  'build/vm/switch/fabric.ts',
  'build/vm/switch/faults.ts',
  'build/vm/switch/forwarding.ts',
  'build/vm/switch/frame.ts',
  'build/vm/switch/lines.ts',
  'build/vm/switch/names.ts',
  'build/vm/switch/outbox.ts',
  'build/vm/switch/switch-settings.ts',
  'build/vm/switch/station/arp.ts',
  'build/vm/switch/station/dns.ts',
  'build/vm/switch/station/ethernet.ts',
  'build/vm/switch/station/icmp.ts',
  'build/vm/switch/station/ipv4.ts',
  'build/vm/switch/station/ntp.ts',
  'build/vm/switch/station/query.ts',
  'build/vm/switch/station/station.ts',
  'build/vm/switch/station/udp.ts',
  'build/vm/machine/transcript.ts',
]

/** All files that have to be pure. */
export function pureFiles(sources: readonly Source[]): string[] {
  const byRule = sources
    .map(({ path }) => path)
    .filter(path => IN_MACHINES.test(path) && path.endsWith('.ts'))
    .filter(path => !OUTSIDE_BY_NATURE.test(path) && !DOORS.includes(path))
  return [...byRule, ...IN_BUILDER]
}

/** Parts of Node, and packages, that compute only. */
const COMPUTING = new Set([
  'node:assert',
  'node:crypto',
  'node:path',
  'node:path/posix',
  'node:util',
  'node:zlib',
  'xz-decompress',
  'yaml',
])
/** `OUTSIDE` matches uses of the clock, randomness, the process, the network, or a later turn of the event loop. */
const OUTSIDE =
  /(?<![.\w])(Date\.now|new Date\(\s*\)|Math\.random|random(Bytes|UUID|Int|FillSync|Fill)\(|(setTimeout|setInterval|setImmediate|queueMicrotask|fetch)\(|(performance|process|console|globalThis)\.)/

/** `checkPurity` reports files that should be pure and are not, and entries of the list that name no file. */
export function checkPurity(sources: readonly Source[], pure = pureFiles(sources)): string[] {
  const problems: string[] = []
  const found = pure.map(entry => sources.filter(({ path }) => isNamed(path, entry)))
  const paths = found.flat().map(({ path }) => path)
  for (const [at, entry] of pure.entries()) {
    if (found[at]!.length === 0)
      problems.push(`${entry} is in the list of pure files (test/tidy/purity.ts) and gone`)
    for (const source of found[at]!) problems.push(...problemsOf(source, paths))
  }
  return problems
}

/** Whether an entry of the list is a file, or a folder that has it. Tests may do as they like. */
function isNamed(path: string, entry: string): boolean {
  return entry.endsWith('/') ? path.startsWith(entry) && /(?<!\.test)\.ts$/.test(path) : path === entry
}

function problemsOf(source: Source, pure: readonly string[]): string[] {
  const { path, text } = source
  const problems: string[] = []
  for (const { specifier, typeOnly } of importsOf(text)) {
    if (typeOnly || COMPUTING.has(specifier)) continue
    const target = resolveImport(path, specifier)
    if (target === undefined || !pure.includes(target)) problems.push(`${path} is pure, ${specifier} is not`)
  }
  const lines = programOf(text).split('\n')
  for (const [index, line] of lines.entries()) {
    const word = OUTSIDE.exec(line)?.[0]
    if (word !== undefined) problems.push(`${path}:${index + 1} is pure and uses ${word}`)
  }
  return problems
}
