import t from 'tap'
import { decodeInstallList, encodeInstallList, type InstallList, originOf, pieceSize } from './pieces.ts'

const MIB = 2 ** 20
const sum = 'ab'.repeat(32)
const list: InstallList = {
  version: '1.2.3',
  size: 9 * MIB,
  root: { offset: 4 * MIB, size: MIB },
  state: { offset: 6 * MIB, size: 2 * MIB },
  file: { name: 'orlop-1.2.3.install.zst', size: 10, sha256: sum },
  pieces: [sum, undefined, sum, undefined, sum],
}

t.test('a list is read as it was written', async t => {
  t.strictSame(decodeInstallList(Buffer.from(encodeInstallList(list)), 'list'), list)
  t.strictSame(
    list.pieces.map((_, index) => originOf(list, index)),
    ['file', 'zeros', 'root', 'zeros', 'file'],
  )
  t.equal(pieceSize(list, 4), MIB)
})

t.test('a list that is wrong is told with the member', async t => {
  const told = (change: object): string => {
    try {
      decodeInstallList(
        Buffer.from(JSON.stringify({ ...JSON.parse(encodeInstallList(list)), ...change })),
        'list',
      )
      return 'nothing'
    } catch (error) {
      return (error as Error).message
    }
  }
  t.match(told({ format: 2 }), 'list: unknown format 2')
  t.match(told({ pieces: [sum] }), 'list: 1 pieces do not add up to 9437184 bytes')
  t.match(told({ pieces: [sum, 7, sum, null, sum] }), 'list: pieces[1] must be')
  t.match(told({ root: { offset: 5 * MIB, size: MIB } }), 'root is not aligned to a piece')
  t.match(told({ state: { offset: 6 * MIB, size: 4 * MIB } }), 'list: state: size must be')
  t.match(told({ file: { name: '../etc', size: 1, sha256: sum } }), 'file: name must be')
})
