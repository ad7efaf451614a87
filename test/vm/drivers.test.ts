// `orlop cluster` judges a server's drivers before anything is built, by kernel-config/drivers.json. This compares each
// of its verdicts with the modules that a build really takes. With TAP_SNAPSHOT=1 it first writes that file.

import { readFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import t from 'tap'
import { ARCHITECTURES, ARCHS } from '#lib/architecture.ts'
import { silent } from '#lib/progress.ts'
import { Cache } from '../../build/cache/host/cache.ts'
import { judgeDriver, parseKernelDrivers } from '../../build/cluster/drivers.ts'
import { fetchPackages } from '../../build/deb/host/fetch.ts'
import { XZ_ARGUMENTS } from '../../build/deb/host/native-xz.ts'
import { readLock } from '../../build/deb/host/repository.ts'
import { supplyOf } from '../../build/deb/host/supply.ts'
import { unpackPackages } from '../../build/deb/host/unpack.ts'
import { packagesOf } from '../../build/deb/lock.ts'
import { readInputs } from '../../build/host/inputs.ts'
import { selectModules } from '../../build/kernel/host/modules.ts'
import { closeOverDependencies, moduleName, parseModuleIndex } from '../../build/kernel/index.ts'
import { root } from '../../build/place.ts'
import { readText } from '../../build/rootfs/host/read-content.ts'
import { Tools } from '../../build/tools/host/tools.ts'

const FILE = 'kernel-config/drivers.json'
const FOLDERS = [
  'ata',
  'block',
  'message',
  'mmc/host',
  'net/ethernet',
  'nvme',
  'scsi',
  'ufs',
  'usb/host',
  'virtio',
]
const WHY =
  "The locked kernel's drivers for PCI devices that carry a disk or a card. A line has a module, and then those that need it. Written by TAP_SNAPSHOT=1 npm run test:full -- test/vm/drivers"

t.setTimeout(0)

const cache = await Cache.open()
const plain = { cache, progress: silent }
const mirrorsOf = supplyOf(root, plain)
const own = await readLock(root)
const tools = await Tools.open(own, { ...plain, mirrors: mirrorsOf(own) })
const short = path => path.replace(/^kernel\/|\.ko(\.xz)?$/g, '')

/** `kernelOf` returns a function that selects modules as a build does, and the kernel's part of the table. */
async function kernelOf(arch) {
  const lock = await readLock(root, { arch })
  const packages = packagesOf(lock, 'kernel')
  const context = { ...plain, tools, mirrors: mirrorsOf(lock), xz: tools.command('xz', XZ_ARGUMENTS) }
  const contents = await unpackPackages(packages, await fetchPackages(packages, context), context)
  const kernel = contents.find(({ entries }) => entries.some(({ path }) => path.startsWith('boot/vmlinuz-')))
  const select = (rules, form, drop) => selectModules({ kernel, rules, drop, form, where: FILE }, context)
  const all = await select([{ modules: FOLDERS.map(one => `drivers/${one}/**`), except: [] }], 'initrd')
  const text = (entries, name) =>
    readText(entries.find(({ path }) => path.endsWith(`/modules.${name}`)).content)
  const [dep, softdep, alias, builtin] = ['dep', 'softdep', 'alias', 'builtin'].map(name => text(all, name))
  const index = parseModuleIndex({ dep, softdep, alias, builtin })
  const isWanted = path => FOLDERS.some(one => path.startsWith(`kernel/drivers/${one}/`))
  const paths = [...index.paths.values()].filter(isWanted).sort()
  const needs = new Map(paths.map(path => [path, closeOverDependencies(index, [path])]))
  const onPci = new Set([...alias.matchAll(/^alias pci:\S+ (\S+)$/gm)].map(([, name]) => name))
  const modules = paths
    .filter(path => onPci.has(moduleName(path)))
    .map(path =>
      [path, ...paths.filter(one => one !== path && needs.get(one).has(path))].map(short).join(' '),
    )
  const builtInOnPci = text(kernel.entries, 'builtin.modinfo').matchAll(/(\w+)\.alias=pci:/g)
  const inFolders = builtin.split('\n').filter(isWanted).map(moduleName)
  const builtIn = [...new Set([...[...builtInOnPci].map(([, name]) => name), ...inFolders])].sort()
  return { select, builtIn, modules }
}

const kernels = new Map()
for (const arch of ARCHS) kernels.set(arch, await kernelOf(arch))

if (process.env.TAP_SNAPSHOT === '1') {
  const table = { why: WHY }
  for (const key of ['builtIn', 'modules']) {
    const lists = [...kernels.values()].map(kernel => kernel[key])
    table[key] = lists[0].filter(line => lists.every(list => list.includes(line)))
    for (const [arch, kernel] of kernels)
      table[`${key} [${arch}]`] = kernel[key].filter(line => !table[key].includes(line))
  }
  await writeFile(join(root, FILE), `${JSON.stringify(table, undefined, 2)}\n`)
}

for (const [arch, { select, builtIn, modules }] of kernels)
  for (const variant of ARCHITECTURES[arch].hasBios ? [undefined, 'metal'] : [undefined])
    await t.test(`${arch}, ${variant ?? 'default'}`, { timeout: 0 }, async t => {
      const table = parseKernelDrivers(await readFile(join(root, FILE), 'utf8'), FILE, arch)
      const rules = (await readInputs(root, undefined, variant, arch)).modules
      const names = [...builtIn, ...modules.map(line => moduleName(line.split(' ')[0]))]
      t.ok(names.length > 100 && names.includes('virtio_pci'), `${names.length} drivers`)
      for (const form of ['image', 'initrd']) {
        const entries = await select(rules[form], form, rules.drop)
        const built = entries.flatMap(({ path, type }) => (type === 'file' ? moduleName(path) : []))
        const truth = name => (builtIn.includes(name) || built.includes(name) ? 'present' : 'missing')
        const wrong = names.filter(
          name => judgeDriver({ name, path: '' }, form, rules, table) !== truth(name),
        )
        t.strictSame(wrong, [], `the verdicts on the ${form}`)
      }
    })
