import t from 'tap'
import type { Lock } from '../deb/lock.ts'
import type { Request } from '../deb/request.ts'
import { parseModuleIndex } from '../kernel/index.ts'
import { chooseModules } from '../kernel/rules.ts'
import { file, treeOf } from '../rootfs/fixtures.ts'
import { presetLinks } from '../rootfs/host/presets.ts'
import { Maker } from '../rootfs/put.ts'
import { changeTree } from './host/tree.ts'
import { variantModules } from './inputs.ts'
import { variantLock, withVariants } from './lock.ts'
import { parseVariant } from './variant.ts'

const FILE = 'image/variants/small.json'

function variant(more: Record<string, unknown> = {}) {
  return parseVariant(JSON.stringify({ why: 'a test', name: 'Small', ...more }), FILE, 'small')
}

function choice(...names: string[]) {
  return [{ why: 'a test', names }]
}

t.test('mistakes are named by file and key', async t => {
  for (const [more, message] of [
    [{ drop: { packages: null } }, /small\.json: "drop\.packages" must be a list/],
    [{ drop: { files: [{ why: 'x', names: [''] }] } }, /"drop\.files\[0\]\.names\[0\]" is empty/],
    [
      { drop: { files: [{ why: 'x', names: ['{a,b}'.repeat(30)] }] } },
      /small\.json: "drop\.files\[0\]\.names": .* more than 10000/,
    ],
    [
      { drop: { files: Array(2).fill({ why: 'x', names: ['{a,b}'.repeat(13)] }) } },
      /files\[1\]\.names": the file has more than 10000/,
    ],
    [{ drop: { files: [{ why: 'x', names: ['{'.repeat(30_000)] }] } }, /small\.json: .* is longer than 4096/],
    [{ drop: { package: [] } }, /small\.json: unknown key "drop\.package"/],
    [{ drop: { units: choice('docker') } }, /"drop\.units\[0\]": "names" must be .*not "docker"/],
    [{ add: { packages: choice() } }, /"add\.packages\[0\]": "names" must be names of Debian packages/],
    [{ drop: { files: [{ names: ['x'] }] } }, /"drop\.files\[0\]\.why" is missing/],
    [{ add: { files: '../..' } }, /"add\.files" must be the name of a folder/],
    [{ name: '' }, /"name" must be/],
  ] as const)
    t.throws(() => variant(more), { message })
})

const LOCK = { groups: { root: ['bash', 'docker.io'], 'variant small': ['bash', 'htop'] } } as unknown as Lock

t.test('packages go and come, by the lock', async t => {
  const small = variant({ drop: { packages: choice('docker.io') }, add: { packages: choice('htop') } })
  t.strictSame(variantLock(LOCK, small).groups.root, ['bash', 'htop'])
  const root = { wanted: ['bash'], closure: true, follow: [], exclude: { perl: 'x' } }
  const request = { groups: { root } } as unknown as Request
  t.strictSame(withVariants(request, [small, variant()]).groups, {
    root,
    'variant small': { ...root, wanted: ['htop'] },
  })
  t.throws(() => variantLock(LOCK, variant({ drop: { packages: choice('docker.i') } })), {
    message: /small\.json: "drop\.packages\[0\]": the default image has no package docker\.i/,
    hint: 'did you mean docker.io?',
  })
})

const INDEX = parseModuleIndex({
  dep: 'kernel/a.ko.xz: kernel/b.ko.xz\nkernel/b.ko.xz:\nkernel/c.ko.xz:\nkernel/d.ko.xz:\n',
  softdep: '',
  alias: '',
  builtin: '',
})

t.test('modules go, unless another one needs them', async t => {
  const modules = (more: Record<string, unknown>) => {
    const rules = { image: [{ why: 'x', modules: ['a', 'c'], except: [] }], initrd: [] }
    const { image, drop } = variantModules(rules, variant(more))
    return chooseModules(image, INDEX, 'modules.json: image', drop).map(path => path[7])
  }
  t.strictSame(modules({}), ['a', 'b', 'c'])
  t.strictSame(modules({ drop: { modules: choice('c') }, add: { modules: choice('d') } }), ['a', 'b', 'd'])
  t.strictSame(modules({ drop: { modules: choice('[b-c]') } }), ['a', 'b'], 'a pattern takes what can go')
  t.throws(() => modules({ drop: { modules: choice('b') } }), {
    message: /small\.json: "drop\.modules\[0\]": the module b is needed by a/,
  })
  for (const key of ['drop', 'add'])
    t.throws(() => modules({ [key]: { modules: choice('e1000') } }), {
      message: new RegExp(`small\\.json: "${key}\\.modules\\[0\\]".*: this kernel has no module 'e1000'`),
    })
})

/** One service that starts by its name, one that needs it, one that does not start. */
function maker(needed = '') {
  const install = '[Install]\nWantedBy=m.target\n'
  const tree = treeOf(
    file('usr/lib/systemd/system/a.service', install),
    file('usr/lib/systemd/system/b.service', `[Unit]\n${needed}\n${install}`),
    file('usr/lib/systemd/system/c.service', install),
    file('usr/lib/systemd/system-preset/50.preset', 'enable a.service\nenable b.service\ndisable *\n'),
    file('usr/bin/tool'),
  )
  return new Maker(tree, 1)
}

t.test('files and units go, and others start', async t => {
  const made = maker('After=a.service')
  const small = variant({
    drop: { units: choice('a.service'), files: choice('usr/bin/{tool,t*}') },
    add: { units: choice('c.service') },
  })
  await changeTree(made, small, '/nowhere').then(
    () => t.fail('the second pattern finds nothing any more'),
    error => t.match(error.message, /small\.json: "drop\.files\[0\]": "usr\/bin\/t\*" .*matches nothing/),
  )
  await changeTree(made, { ...small, drop: { ...small.drop, files: [] } }, '/nowhere')
  t.notOk(made.tree.has('usr/bin/tool'))
  t.strictSame(
    presetLinks(made.tree).map(link => link.unit),
    ['usr/lib/systemd/system/b.service', 'usr/lib/systemd/system/c.service'],
  )
})

t.test('a unit that is unknown or needed is named', async t => {
  const small = variant({ drop: { units: choice('a.service') } })
  await t.rejects(changeTree(maker('Requires=a.service'), small, '/nowhere'), {
    message: 'image/variants/small.json: "drop.units[0]": a.service is needed by b.service',
  })
  await t.rejects(changeTree(maker(), variant({ add: { units: choice('d.service') } }), '/nowhere'), {
    message: 'image/variants/small.json: "add.units[0]": the image has no unit d.service',
  })
})
