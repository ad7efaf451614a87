import t from 'tap'
import { parseForArch } from './for-arch.ts'

const TEXT = JSON.stringify({
  'size [arm64]': 2,
  size: 1,
  names: ['grub-@ARCH@', { only: 'amd64', path: 'lib/@MULTIARCH@' }],
  'names [amd64]': ['bios'],
  deep: { 'only here [arm64]': ['a'] },
})

t.test('a data file reads differently for each architecture', async t => {
  t.strictSame(parseForArch(TEXT, 'f'), {
    size: 1,
    names: ['grub-amd64', { path: 'lib/x86_64-linux-gnu' }, 'bios'],
    deep: {},
  })
  t.strictSame(parseForArch(TEXT, 'f', 'arm64'), {
    size: 2,
    names: ['grub-arm64'],
    deep: { 'only here': ['a'] },
  })
})

t.test('a misspelt architecture is not silently left out', async t => {
  t.throws(() => parseForArch('{"a [arm]": 1}', 'f'), /f: "a \[arm\]": unknown architecture "arm"/)
  t.throws(() => parseForArch('[{"only": "i386"}]', 'f'), /f: "only": unknown architecture/)
})
