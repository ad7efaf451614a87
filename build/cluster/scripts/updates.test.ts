import { execFile } from 'node:child_process'
import { promisify } from 'node:util'
import t from 'tap'
import { setUpServer } from '../../../test/lib/update/server.ts'
import type { Machine } from '../settings.ts'
import { UPDATE_PORT } from '../user-data.ts'
import { soakOf, stagesOf } from '../window.ts'
import { STATE_FOLDER } from './places.ts'
import { prepareScript } from './updates.ts'

t.test("the soak follows the window, unless the stages are the user's", async t => {
  const { api, admin, server } = await setUpServer(t)
  // Older releases left the file empty.
  const folder = t.testdir({ prepared: '', 'update-token': `Authorization: Bearer ${admin}\n` })
  const set = stages => api('groups/stable/policy', { method: 'PATCH', body: { stages } })
  const prepare = async (window, machines) => {
    const text = prepareScript({ address: '127.0.0.1' } as Machine, soakOf(window, machines))
      .text.replaceAll(STATE_FOLDER, folder)
      .replaceAll(`http://127.0.0.1:${UPDATE_PORT}`, server().url)
    const { stdout } = await promisify(execFile)('sh', ['-c', text])
    return stdout || (await api('groups/stable/policy')).body.stages[0].soakMinutes
  }
  t.match(await prepare('Sun 03:00-03:30', 3), 'has not taken the soak of 10 minutes', 'the group is missing')
  await api('groups', { body: { id: 'stable' } })
  await set(stagesOf(30))
  t.equal(await prepare('Sun 03:00-03:30', 3), 10)
  t.equal(await prepare('Sun 03:00-05:00', 20), 7)
  t.equal(await prepare('03:00-03:10', 3), 5)
  t.equal(await prepare('any', 100), 30)
  await set(stagesOf(300))
  t.equal(await prepare('Sun 03:00-03:30', 3), 300)
})
