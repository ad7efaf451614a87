import t from 'tap'
import { resumedWatch } from './resume.ts'

t.test('how another member continues a watch', async t => {
  for (const [target, resumed] of [
    ['/v2/keys/a%20b?wait=true&recursive=1', '/v2/keys/a%20b?wait=true&recursive=1&waitIndex=8'],
    ['/v2/keys/a?waitIndex=0&wait=T', '/v2/keys/a?waitIndex=8&wait=T'],
    ['/v2/keys/a?wait=true&waitIndex=3', '/v2/keys/a?wait=true&waitIndex=3'],
    ['/v2/keys/a?wait=true&stream=true', undefined],
    ['/v2/keys/a?wait=false', undefined],
    ['/v2/keys/wait=true', undefined],
    ['/v2/members?wait=true', undefined],
  ])
    t.equal(resumedWatch(target!, '7'), resumed, target)
  t.equal(
    resumedWatch('/v2/keys/a?wait=true', 'undefined'),
    undefined,
    'without an index an event could be lost',
  )
})
