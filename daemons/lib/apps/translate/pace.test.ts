import t from 'tap'
import { revisionOf, volume } from '../../../../test/lib/apps/revisions.ts'

t.test('parallelism is followed, unless two versions must not run together', async t => {
  const paceWith = (update_config, more = {}) => {
    const { stopsFirst, parallelism, stopsEach } = revisionOf({
      web: { deploy: { replicas: 3, update_config }, ...more },
    }).services[0]
    return [stopsFirst, parallelism, stopsEach]
  }
  const order = 'stop-first'
  t.strictSame(paceWith({ parallelism: 2 }), ['', 2, undefined])
  t.strictSame(paceWith({ parallelism: 0 }), ['', 3, undefined])
  t.strictSame(paceWith({ order, parallelism: 1 }), ['', undefined, true])
  t.strictSame(paceWith({ order, parallelism: 3 }), ['its update_config says so', undefined, undefined])
  t.strictSame(paceWith({ order }), ['its update_config says so', undefined, undefined])
  t.strictSame(paceWith({ order, parallelism: 1 }, { volumes: [volume('db', '/data')] }), [
    'it has data',
    undefined,
    undefined,
  ])
})
