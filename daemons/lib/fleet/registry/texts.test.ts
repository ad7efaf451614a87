import t from 'tap'
import { hashText } from '../unit/file.ts'
import { Texts } from './texts.ts'

t.test('a full cache keeps the texts that are asked for', async t => {
  const all = Array.from({ length: 20_002 }, (_, index) => `[Unit]\nDescription=${index}\n`)
  const hashes = all.map(hashText)
  const nodes = all.map((Raw, index) => ({ key: `/${hashes[index]}`, value: JSON.stringify({ Raw }) }))
  const late = nodes.pop()
  const store = { get: async key => ({ node: key === '/' ? { nodes } : late }) }
  const texts = new Texts({ units: '/', unit: hash => `/${hash}` }, store)
  await texts.learn(hashes.slice(0, -1))
  await texts.learn([hashes[0], hashes.at(-1)])
  t.equal(texts.get(hashes[0]), all[0])
  t.equal(texts.get(hashes.at(-1)), all.at(-1))
  t.equal(texts.get(hashes[1]), undefined, 'the others made room')
})
