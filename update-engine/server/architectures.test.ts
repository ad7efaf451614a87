import { cp } from 'node:fs/promises'
import { join } from 'node:path'
import t from 'tap'
import { setUpServer } from '../../test/lib/update/server.ts'

const ARM = { board: 'arm64-usr' }
const TARGET = { body: { action: 'target', version: '1.1.0' } }

async function atOnce({ api }) {
  const { body } = await api('groups/stable/policy')
  const stages = [{ permyriad: 10_000, soakMinutes: 0 }]
  await api('groups/stable/policy', { method: 'PUT', body: { ...body, stages } })
}

t.test('each machine is sent to the release of its own architecture', async t => {
  const scene = await setUpServer(t)
  const { api, ask, mirror, release, restart, server } = scene
  mirror.arch = 'arm64'
  await mirror.channel([])
  await restart()
  await ask('pc')
  await ask('arm', ARM)
  await atOnce(scene)
  t.match(await api('groups/stable/rollout', TARGET), {
    status: 409,
    body: { error: /no release 1\.1\.0 for arm64/ },
  })

  await mirror.channel([await release('1.1.0')])
  await restart()
  t.equal((await api('groups/stable/rollout', TARGET)).status, 200)
  for (const [id, board, arch] of [
    ['pc', 'amd64-usr', 'amd64'],
    ['arm', 'arm64-usr', 'arm64'],
    ['old', '', 'amd64'],
  ]) {
    const { check } = await ask(id, { board })
    t.strictSame(check.codebases, [`${server().url}/release/${arch}/1.1.0/`], id)
    const { payload } = await (await fetch(`${check.codebases[0]}release.json`)).json()
    t.equal(JSON.parse(atob(payload)).arch, arch)
  }
})

t.test('a machine whose architecture has no release is offered none, and says why', async t => {
  const scene = await setUpServer(t)
  const { api, ask, mirror, restart, lines } = scene
  // A copy under the other name is the same release.
  await cp(join(mirror.folder, 'release/amd64'), join(mirror.folder, 'release/arm64'), { recursive: true })
  await restart()
  t.match(lines.join('\n'), /arm64\/1\.1\.0\/release\.json is for amd64, and is ignored/)
  await ask('pc')
  await atOnce(scene)
  await api('groups/stable/rollout', TARGET)
  t.match((await ask('arm', ARM)).check, { status: 'noupdate', reason: /no release 1\.1\.0 for arm64/ })
  t.match((await ask('pc')).check, { status: 'ok', version: '1.1.0' })
})
