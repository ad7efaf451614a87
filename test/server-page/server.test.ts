// These tests run the page with the real update server: an operator must see what machines report by Omaha.

import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import t from 'tap'
import { eventOf } from '../../update-engine/omaha/events.ts'
import { encodeRequest, ORLOP_APP } from '../../update-engine/omaha/request.ts'
import { UpdateServer } from '../../update-engine/server/host/server.ts'
import { makeToken } from '../../update-engine/server/host/tokens.ts'
import { patience } from '../lib/pace.ts'
import { blocksOf } from '../lib/update/machine.ts'
import { Mirror } from '../lib/update/mirror.ts'
import { openBrowser } from './browser.ts'

t.setTimeout(patience(60_000))
const browser = await openBrowser()
if (browser === undefined) {
  t.plan(0, 'there is no chromium on PATH')
  process.exit()
}
t.teardown(() => browser.close())

async function startServer(t) {
  const folder = await mkdtemp(join(tmpdir(), 'orlop-page-'))
  const mirror = new Mirror(join(folder, 'releases'))
  await mirror.channel([await mirror.release({ version: '1.1.0', root: blocksOf([1, 2, 3]) })])
  const server = await UpdateServer.start({
    data: join(folder, 'data'),
    host: '127.0.0.1',
    port: 0,
    releases: [mirror.folder],
    log: () => {},
  })
  t.teardown(async () => {
    await server.close()
    await rm(folder, { recursive: true })
  })
  return server
}

/** `ask` sends a machine's update check. */
async function ask(server, machineId, events = []) {
  const app = {
    appId: ORLOP_APP,
    version: '1.0.0',
    track: 'stable',
    board: 'amd64-usr',
    machineId,
    bootId: 'b1',
    alias: `<i>${machineId}</i>`,
    oem: '',
    oemVersion: '',
    alephVersion: '',
    hasPing: true,
    check: {},
    events,
  }
  const body = encodeRequest({ client: 'x', isOnDemand: false, apps: [app] })
  const answer = await fetch(`${server.url}/v1/update/`, { method: 'POST', body })
  t.equal(answer.status, 200)
}

t.test('a bad version is halted after one machine, and the page says why', async t => {
  const server = await startServer(t)
  const token = await makeToken(server.state.store.database, 'operator', 'admin')
  for (const id of ['m1', 'm2', 'm3']) await ask(server, id)

  const page = await browser.newPage({ viewport: { width: 1280, height: 800 } })
  page.setDefaultTimeout(patience(15_000))
  t.teardown(() => page.close())
  await page.goto(server.url)
  await page.getByLabel('Token').fill(token)
  await page.getByRole('button', { name: 'Sign in' }).click()
  await page.getByRole('button', { name: 'Set version: stable' }).click()
  await page.getByRole('dialog').getByLabel('Version').fill('1.1.0')
  await page.getByRole('button', { name: 'Begin the roll-out' }).click()
  await page.getByText('halts at the first failure').waitFor()

  for (const id of ['m1', 'm2', 'm3']) await ask(server, id)
  const offered = [...server.state.fleet.machines.values()].filter(({ state }) => state === 'offered')
  t.equal(offered.length, 1, 'the first stage is one machine')
  const [{ id }] = offered
  const reason = 'containerd.service is not active\nlevel=fatal msg="no <snapshotter>"'
  await ask(server, id, [eventOf('failed', { errorCode: 44, reason })])

  await page.getByText('Roll-out halted: stable · 1 machine failed').waitFor()
  await page.getByRole('button', { name: /Failed 1/ }).click()
  await page.getByRole('gridcell', { name: `<i>${id}</i>`, exact: true }).click()
  await page.getByText('level=fatal msg="no <snapshotter>"').waitFor()
  await page.getByRole('button', { name: 'Close' }).click()

  await page.getByRole('button', { name: 'Resume: stable' }).click()
  await page.getByRole('dialog').getByRole('button', { name: 'Resume' }).click()
  await page.getByRole('button', { name: 'Pause: stable' }).waitFor()
  t.match(server.state.fleet.groups.get('stable').rollout, { state: 'running', version: '1.1.0' })
})
