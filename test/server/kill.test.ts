import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { createInterface } from 'node:readline'
import t from 'tap'
import { decodeAnswer } from '../../update-engine/omaha/answer.ts'
import { eventOf } from '../../update-engine/omaha/events.ts'
import { encodeRequest, ORLOP_APP } from '../../update-engine/omaha/request.ts'
import { openDatabase } from '../../update-engine/server/host/database.ts'
import { makeToken } from '../../update-engine/server/host/tokens.ts'
import { patience } from '../lib/pace.ts'
import { blocksOf } from '../lib/update/machine.ts'
import { Mirror } from '../lib/update/mirror.ts'

// Twelve servers are started, one after the other.
t.setTimeout(patience(120_000))

const SERVER = resolve(import.meta.dirname, '../../update-engine/server/main.ts')
const MACHINES = 6
const STEPS = ['downloading', 'downloaded', 'installed']

async function start(data, mirror, failpoints) {
  const args = [SERVER, '--data', data, '--listen', '127.0.0.1:0', '--release', mirror]
  const env = { ...process.env, ORLOP_FAILPOINTS: failpoints }
  const child = spawn(process.execPath, args, { env, stdio: ['ignore', 'ignore', 'pipe'] })
  const ended = once(child, 'exit')
  for await (const line of createInterface(child.stderr)) {
    const url = /^answers at (\S+)$/.exec(line)?.[1]
    if (url !== undefined) return { url, child, ended }
  }
  return { ended }
}

/** `tell` sends a machine's report. An answer means that the server has recorded it. */
async function tell(url, id, check, events) {
  const app = {
    appId: ORLOP_APP,
    version: '1.0.0',
    track: 'stable',
    board: '',
    machineId: id,
    bootId: 'b',
    alias: '',
  }
  const rest = { oem: '', oemVersion: '', alephVersion: '', hasPing: true, check, events }
  const body = encodeRequest({ client: 'x', isOnDemand: true, apps: [{ ...app, ...rest }] })
  const answer = await fetch(`${url}/v1/update/`, { method: 'POST', body })
  const [said] = decodeAnswer(Buffer.from(await answer.arrayBuffer()))
  return said.check?.status === 'ok' ? 'offered' : 'waiting'
}

t.test('what was answered survives a kill at any write', async t => {
  const mirror = new Mirror(await mkdtemp(join(tmpdir(), 'orlop-mirror-')))
  t.teardown(() => rm(mirror.folder, { recursive: true }))
  await mirror.channel([await mirror.release({ version: '1.1.0', root: blocksOf([1]) })])
  for (const point of ['beforeCommit', 'afterCommit']) {
    for (const time of [2, 6, 14]) {
      const data = await mkdtemp(join(tmpdir(), 'orlop-server-'))
      const database = openDatabase(data)
      const token = await makeToken(database, 'alice', 'admin')
      database.close()
      const headers = { authorization: `Bearer ${token}` }
      const answered = new Map()
      let isTargeted = false
      const first = await start(data, mirror.folder, `updates.${point}=${time}*kill`)
      const live = async () => {
        await tell(first.url, 'm0', undefined, [])
        const body = JSON.stringify({ action: 'target', version: '1.1.0' })
        const answer = await fetch(`${first.url}/api/v1/groups/stable/rollout`, {
          method: 'POST',
          headers,
          body,
        })
        isTargeted = answer.status === 200
        for (const step of [undefined, ...STEPS])
          for (let number = 0; number < MACHINES; number++) {
            const id = `m${number}`
            const state = await tell(
              first.url,
              id,
              step === undefined ? {} : undefined,
              step === undefined ? [] : [eventOf(step)],
            )
            answered.set(id, step ?? state)
          }
      }
      await live().catch(error => t.ok(error instanceof TypeError, 'the connection broke'))
      first.child.kill('SIGKILL')
      t.equal((await first.ended)[1], 'SIGKILL')

      const second = await start(data, mirror.folder, '')
      const get = async path => await (await fetch(`${second.url}/api/v1/${path}`, { headers })).json()
      const { groups } = await get('groups')
      if (isTargeted) t.equal(groups[0].rollout?.version, '1.1.0', `${point} ${time}: the decision`)
      const { machines } = await get('machines')
      const states = new Map(machines.map(({ id, state }) => [id, state]))
      const order = ['waiting', 'offered', ...STEPS]
      for (const [id, state] of answered)
        t.ok(order.indexOf(states.get(id)) >= order.indexOf(state), `${point} ${time}: ${id} ${state}`)
      second.child.kill('SIGTERM')
      t.strictSame(await second.ended, [0, null])
      await rm(data, { recursive: true })
    }
  }
})
