import t from 'tap'
import type { PackageContents } from '../deb/host/unpack.ts'
import type { Lock } from '../deb/lock.ts'
import type { Request } from '../deb/request.ts'
import { firmwareEntries, parseFirmwareNames, pickFirmware } from '../kernel/firmware.ts'
import { parseModuleIndex } from '../kernel/index.ts'
import { chooseModules, parseModuleRules } from '../kernel/rules.ts'
import type { TreeEntry } from '../rootfs/entry.ts'
import { file, link, treeOf } from '../rootfs/fixtures.ts'
import { readText } from '../rootfs/host/read-content.ts'
import { variantModules } from '../variants/inputs.ts'
import { fitsRequest, variantLock, withVariantHashes, withVariants } from '../variants/lock.ts'
import { parseVariant, takesExtensions } from '../variants/variant.ts'
import { checkFirmware } from './firmware.ts'
import type { Inputs } from './inputs.ts'

const FOLDER = 'usr/lib/firmware'
const choice = (...names: string[]) => [{ why: 'a test', names }]
const variantOf = (more: object) =>
  parseVariant(JSON.stringify({ why: 'a test', name: 'Lab', ...more }), 'lab.json', 'lab')
const rulesOf = (more: object) =>
  parseModuleRules(JSON.stringify({ image: [], initrd: [], ...more }), 'modules.json')

function packageOf(name: string, ...entries: TreeEntry[]): PackageContents {
  const all = [...entries, file(`usr/share/doc/${name}/copyright`, 'licence')]
  return {
    package: { name },
    control: {},
    entries: all.map(entry => ({ ...entry, origin: name })),
  } as PackageContents
}

/** Checks a root that has a.fw alone, and returns the notes. */
function check(
  files: string[],
  wish: { waived?: string[]; variant?: object; lock?: 'own' | 'refreshed' } = {},
) {
  const rules = rulesOf(wish.waived ? { waivedFirmware: choice(...wish.waived) } : {})
  const variant = wish.variant && variantOf(wish.variant)
  const inputs = { variant, modules: variant ? variantModules(rules, variant) : rules } as Inputs
  const notes: string[] = []
  const facts = { names: new Map([['card', files]]), inputs, lock: wish.lock ?? ('shipped' as const) }
  checkFirmware(treeOf(file(`${FOLDER}/a.fw`)), facts, line => notes.push(line))
  return notes
}

t.test('the names are read from the output of modinfo', async t => {
  const text = [
    'filename:       /x/via-card.ko.xz',
    'firmware:       a.fw',
    'firmware:       b c/*.bin',
    'filename:       /x/plain.ko',
    'parm:           firmware: which one to load (int)',
    '',
  ]
  t.strictSame([...parseFirmwareNames(text.join('\n'))], [['via_card', ['a.fw', 'b c/*.bin']]])
})

t.test('exactly the named files are taken, through links and patterns, with their licence', async t => {
  const packages = [
    packageOf(
      'one',
      link(`${FOLDER}/ice.pkg`, 'ice-1.pkg'),
      file(`${FOLDER}/ice-1.pkg`, 'ice'),
      file(`${FOLDER}/x`),
    ),
    packageOf(
      'two',
      file(`${FOLDER}/b/1.bin`, '1'),
      file(`${FOLDER}/b/2.bin.xz`, '2'),
      file(`${FOLDER}/b/3.txt`),
    ),
    packageOf('unused', file(`${FOLDER}/wifi.fw`)),
    packageOf('ucode', file(`${FOLDER}/intel-ucode/06`)),
  ]
  const picked = pickFirmware(new Map([['card', ['ice.pkg', 'b/*.bin', 'absent.fw']]]), packages, ['ucode'])
  t.strictSame(
    picked.flatMap(({ entries }) =>
      entries.map(one => `${one.path} ${one.type === 'file' && readText(one.content)}`),
    ),
    [
      `${FOLDER}/ice.pkg ice`,
      'usr/share/doc/one/copyright licence',
      `${FOLDER}/b/1.bin 1`,
      `${FOLDER}/b/2.bin.xz 2`,
      'usr/share/doc/two/copyright licence',
      'usr/share/doc/ucode/copyright licence',
    ],
  )
  const root = treeOf(...picked.flatMap(({ entries }) => entries))
  t.strictSame(
    firmwareEntries(new Map([['disk', ['b/1.bin']]]), root).map(({ path }) => path),
    [FOLDER, `${FOLDER}/b`, `${FOLDER}/b/1.bin`],
    'the initrd gets those of its modules',
  )
})

t.test('a missing file needs a waiver, and a waiver needs a missing file', async t => {
  t.strictSame(check(['a.fw']), [])
  t.throws(() => check(['a.fw', 'b.fw', 'c/*']), {
    message: 'the image lacks firmware for card (b.fw, c/*)',
    hint: /"waivedFirmware" in kernel-config\/modules\.json/,
  })
  t.strictSame(check(['b.fw', 'c/1', 'c/*'], { waived: ['b.fw', 'c/*'] }), [])
  for (const stale of ['a.fw', 'gone.fw'])
    t.throws(() => check(['a.fw', 'b.fw'], { waived: [`{b.fw,${stale}}`] }), {
      message: `modules.json: waivedFirmware[0]: the waiver "${stale}" matches no missing firmware file`,
    })
  t.throws(
    () => rulesOf({ waivedFirmware: [{ names: ['a'] }] }),
    /waivedFirmware\[0\]\.why must be a sentence/,
  )
})

t.test('a variant is held to the rule once it names firmware packages', async t => {
  const add = { firmware: choice('firmware-card') }
  t.throws(() => check(['b.fw'], { variant: { add } }), {
    hint: /"add\.firmware" in image\/variants\/lab\.json/,
  })
  t.strictSame(
    check(['b.fw'], { variant: { add, waivedFirmware: choice('b.fw') }, waived: ['dropped.fw'] }),
    [],
  )
  t.throws(
    () => check([], { variant: { add, waivedFirmware: choice('b.fw') } }),
    /lab\.json.*the waiver "b\.fw"/,
  )
  for (const wish of [
    { variant: { add: { modules: choice('card') } } },
    { variant: { add, drop: { firmware: choice('firmware-other') } } },
    { variant: { add }, lock: 'refreshed' as const },
    { lock: 'own' as const },
  ])
    t.match(
      check(['b.fw'], wish).join('\n'),
      /^the image lacks firmware for card \(b\.fw\): .*$/,
      JSON.stringify(wish),
    )
})

t.test('the firmware packages of a variant are locked, and only its image has them', async t => {
  const lab = variantOf({
    add: { firmware: choice('card'), microcode: choice('ucode') },
    drop: { firmware: choice('base-b') },
  })
  const request: Request = { architecture: 'amd64', suites: [], groups: {} }
  t.strictSame(withVariants(request, [lab]).groups, {
    'variant lab firmware': { wanted: ['card', 'ucode'], closure: false, follow: [], exclude: {} },
  })
  const groups = { root: ['bash'], firmware: ['base-a', 'base-b'], 'variant lab firmware': ['card', 'ucode'] }
  const lock = withVariantHashes({ groups } as unknown as Lock, request, [lab])
  const { root, firmware } = variantLock(lock, lab).groups
  t.strictSame([root, firmware], [['bash'], ['base-a', 'card', 'ucode']])
  const changed = variantOf({ add: { firmware: choice('other') } })
  t.strictSame(
    [lab, changed].map(one => fitsRequest(lock, request, [one], one)),
    [true, false],
  )
  t.throws(() => variantLock(lock, variantOf({ drop: { firmware: choice('base-aa') } })), {
    hint: 'did you mean base-a?',
  })
})

t.test('modules of a variant for the initrd are in the root too', async t => {
  const lab = variantOf({ add: { initrd: choice('raid'), modules: choice('card') } })
  const { image, initrd } = variantModules(rulesOf({}), lab)
  t.strictSame(
    [image, initrd].map(rules => rules.flatMap(({ modules }) => modules)),
    [['card', 'raid'], ['raid']],
  )
  t.equal(takesExtensions(lab), true)
  t.equal(takesExtensions(variantOf({ drop: { packages: choice('docker.io') } })), false)
})

t.test('an optional module goes with the one that it needs', async t => {
  const index = parseModuleIndex({
    dep: 'kernel/dm-a.ko:\nkernel/b.ko: kernel/dm-a.ko\nkernel/c.ko:\n',
    softdep: '',
    alias: '',
    builtin: '',
  })
  const choose = (optional: boolean): string[] => {
    const { image } = rulesOf({ image: [{ why: 'a test', modules: ['b', 'c'], optional }] })
    return chooseModules(image, index, 'rules', [{ names: ['dm-a'], place: 'lab.json' }])
  }
  t.strictSame(choose(true), ['kernel/c.ko'])
  t.throws(() => choose(false), /dm-a is needed by b/)
})
