import { readFileSync } from 'node:fs'
import t from 'tap'
import { parse } from 'yaml'
import { fillSecret, guardsLater, hasMesh, needsSecret, refusedPorts, withoutMesh } from './mesh.ts'

const SAMPLE = readFileSync(new URL('../../../image/examples/user-data', import.meta.url), 'utf8')
const SECRET = 'ab'.repeat(32)

t.test('the placeholder is filled however it is written', async t => {
  const settings = '{"secret": "<secret>"}'
  for (const text of [
    SAMPLE,
    'coreos:\n  mesh:\n    secret: <secret> # ours\n',
    "coreos: {mesh: {'secret': '<secret>'}}",
    'coreos:\r\n  mesh:\r\n    secret: >\r\n      <secret>\r\n',
    'x: &s <secret>\ncoreos:\n  mesh:\n    secret: *s\n',
    `#!/bin/sh\necho '${settings}' > /etc/orlop/mesh.json\n`,
    JSON.stringify({ path: '/etc/orlop/mesh.json', contents: { source: `data:,${settings}` } }),
  ]) {
    t.strictSame([needsSecret(text), hasMesh(text)], [true, true], text.slice(0, 40))
    t.equal(fillSecret(text, SECRET), text.replace('<secret>', SECRET))
  }
})

t.test('a <secret> that means something else stays', async t => {
  const other = '# secret: "<secret>"\nwrite_files:\n  - content: |\n      secret: <secret>\n'
  for (const text of [other, '{"secret": "<secret>"}', 'coreos: [<secret>', ''])
    t.strictSame([needsSecret(text), hasMesh(text)], [false, false], text)
  const mesh = 'coreos:\n  mesh:\n    secret: '
  t.equal(fillSecret(`${other}${mesh}<secret>`, SECRET), `${other}${mesh}${SECRET}`)
})

t.test('the sample without its section is otherwise the same', async t => {
  const { mesh, ...coreos } = parse(SAMPLE).coreos
  t.strictSame(mesh, { secret: '<secret>' })
  for (const text of [SAMPLE, SAMPLE.replace('# allow:', 'allow:')])
    t.strictSame(parse(withoutMesh(text)), { coreos })
})

t.test('guarded ports refuse an address that is not allowed', async t => {
  const refused = (keys: string) => refusedPorts(`coreos: {mesh: {${keys}}}`, [80, 2375, 5432], '10.0.2.2')
  t.strictSame(refused(''), [2375])
  t.strictSame(refused('ports: [5432], allow: [10.0.3.0/24, nonsense]'), [2375, 5432])
  for (const allow of ['[10.0.2.2]', '10.0.2.0/24', '"1.2.3.4, 10.0.2.2"'])
    t.strictSame(refused(`allow: ${allow}`), [])
  t.strictSame(refusedPorts('coreos: {}', [2375], '10.0.2.2'), [])
  t.strictSame(refusedPorts(SAMPLE.replace('# allow:', 'allow:'), [2375], '10.0.2.2'), [])
})

t.test('guard: later is found in both languages', async t => {
  const texts = ['coreos: {mesh: {guard: later}}', '{"guard": "later"}', 'coreos: {mesh: {guard: now}}']
  t.strictSame(texts.map(guardsLater), [true, true, false])
})
