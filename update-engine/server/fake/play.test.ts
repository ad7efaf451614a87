import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import t from 'tap'
import { blocksOf } from '../../../test/lib/update/machine.ts'
import { Mirror } from '../../../test/lib/update/mirror.ts'
import { UpdateServer } from '../host/server.ts'
import { command } from '../rollout/command.ts'
import { playFleet } from './host/play.ts'

const LOOK_MS = 20

t.test('a fake fleet moves a real server', async t => {
  const folder = await mkdtemp(join(tmpdir(), 'orlop-fake-'))
  const mirror = new Mirror(join(folder, 'releases'))
  await mirror.release({ version: '1.1.0', root: blocksOf([1]) })
  const settings = {
    data: join(folder, 'data'),
    host: '127.0.0.1',
    port: 0,
    releases: [mirror.folder],
    log: () => {},
  }
  const server = await UpdateServer.start(settings)
  const ended = new AbortController()
  t.teardown(async () => {
    await server.close()
    await rm(folder, { recursive: true })
  })
  const { fleet } = server.state
  const until = async isSo => {
    while (!isSo()) await new Promise(done => setTimeout(done, LOOK_MS))
  }
  const fake = {
    url: server.url,
    machines: 40,
    failing: 1,
    speed: 10_000,
    log: () => {},
    signal: ended.signal,
  }
  const played = playFleet(fake)
  await until(() => fleet.machines.size === 40)
  const releases = new Map([['1.1.0', undefined]])
  const by = { who: 'a test', now: Date.now() }
  command(fleet, fleet.groups.get('stable'), { action: 'target', version: '1.1.0' }, releases, by)
  await until(() => [...fleet.machines.values()].some(({ state }) => state !== 'waiting'))
  ended.abort()
  await played
  t.match([...fleet.machines.values()][0], { alias: /^(core|edge|store|build|web)-\d{5}$/, version: '1.0.0' })
  await t.rejects(playFleet({ ...fake, url: `${server.url}/release` }), {
    message: /is not an update server/,
  })
})
