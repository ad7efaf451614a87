import t from 'tap'
import { backups } from './backups.ts'

t.test('backups are listed although the list of apps fails', async t => {
  const said = { out: '', err: '' }
  const io = { out: text => (said.out += text), err: text => (said.err += text) }
  const flags = { given: () => false, on: flag => flag === 'json' }
  const row = { name: 'shop', everyMs: 0, problems: {}, notes: [] }
  const appd = {
    json: async (_, path) => (path === '/v1/apps' ? Promise.reject(new Error('no fleet')) : { apps: [row] }),
    lines: async () => [],
  }
  t.equal(await backups({ flags, io, words: [] }, appd), 0)
  t.strictSame(JSON.parse(said.out).apps, [row])
  t.equal(said.err, 'note: the state of failover is unknown: no fleet\n')
})
