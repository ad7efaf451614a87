// An operator's days with the page and the real update server, behind a proxy that shows it below a path.

import { createServer, request } from 'node:http'
import { join } from 'node:path'
import t from 'tap'
import { eventOf } from '../../update-engine/omaha/events.ts'
import { makeToken } from '../../update-engine/server/host/tokens.ts'
import { patience } from '../lib/pace.ts'
import { setUpServer } from '../lib/update/server.ts'
import { openBrowser } from './browser.ts'

t.setTimeout(patience(120_000))
const browser = await openBrowser()
if (browser === undefined) {
  t.plan(0, 'there is no chromium on PATH')
  process.exit()
}
t.teardown(() => browser.close())

const NOTES = 'Fixes <img src=x onerror=alert(1)> in containerd.\n\n- A second line'

/** Like a plain `proxy_pass`: it removes the prefix, hides the host, and adds no header. */
async function startProxy(t, served) {
  const proxy = createServer((incoming, outgoing) => {
    if (!incoming.url.startsWith('/updates/')) return void outgoing.writeHead(404).end()
    const url = new URL(incoming.url.slice('/updates'.length), served.server().url)
    const headers = { ...incoming.headers, host: url.host }
    const passed = request(url, { method: incoming.method, headers }, answer => {
      answer.pipe(outgoing.writeHead(answer.statusCode, answer.headers))
    })
    incoming.pipe(passed).on('error', () => outgoing.destroy())
  })
  await new Promise(done => proxy.listen(0, '127.0.0.1', done))
  t.teardown(() => proxy.close().closeAllConnections())
  return `http://127.0.0.1:${proxy.address().port}/updates/`
}

async function signIn(t, served, token = served.admin) {
  const url = await startProxy(t, served)
  const page = await browser.newPage({ viewport: { width: 1280, height: 800 } })
  page.setDefaultTimeout(patience(15_000))
  t.teardown(() => page.close())
  const errors = []
  page.on('pageerror', error => errors.push(error.message))
  await page.goto(url)
  await page.getByLabel('Token').fill(token)
  await page.keyboard.press('Enter')
  await page.getByText('Live', { exact: true }).waitFor()
  const dialog = page.getByRole('dialog')
  /** Presses a button by the keyboard. */
  const press = (name, within = page) =>
    within.getByRole('button', { name, exact: typeof name === 'string' }).press('Enter')
  const confirm = async name => {
    await press(name, dialog)
    await dialog.waitFor({ state: 'detached' })
  }
  /** Checks that the view fits a phone. With PAGE_SHOTS set to a folder, it leaves pictures there. */
  const look = async name => {
    for (const [width, height, colorScheme] of [
      [360, 740, 'dark'],
      [1280, 800, 'light'],
    ]) {
      await page.setViewportSize({ width, height })
      await page.emulateMedia({ colorScheme })
      const cut = await page.evaluate(() =>
        [...document.querySelectorAll('html, dialog')].some(one => one.scrollWidth > one.clientWidth),
      )
      t.equal(cut, false, `${name}: nobody scrolls sideways at ${width} px`)
      if (process.env.PAGE_SHOTS)
        await page.screenshot({ path: join(process.env.PAGE_SHOTS, `${name}-${width}.png`) })
    }
  }
  return { page, dialog, press, confirm, look, errors }
}

/** A server whose clock agrees with the browser's once so many minutes have passed. */
async function serve(t, minutes = 0) {
  const served = await setUpServer(t, { url: 'http://files.example.org' })
  served.clock.now -= minutes * 60_000
  return served
}

t.test('a group is prepared with rules and a version, and removed', async t => {
  const served = await serve(t)
  const { api, mirror, release, offered } = served
  await mirror.channel([offered[0], await release('1.3.0', { notes: NOTES })], { channel: 'web' })
  const { page, dialog, press, confirm, look, errors } = await signIn(t, served)
  await press('New group')
  await page.keyboard.type('web')
  await confirm('Create')

  await press('Rules: web')
  await dialog.getByLabel('Days').fill('Mon-Frx')
  await dialog.getByLabel('Time zone').fill('Europe/Berlin')
  await press('Remove stage 1', dialog)
  await press('Add a stage', dialog)
  await dialog.getByLabel('Stage 2: percent').fill('50')
  await press('Save', dialog)
  await dialog.getByRole('alert').getByText('invalid day "Mon-Frx"').waitFor()
  await look('rules')
  await api('groups/web/policy', { method: 'PATCH', body: { concurrentMax: 4 } })
  await dialog.getByLabel('Days').fill('Mon-Fri')
  await confirm('Save')
  const { stages, window, concurrentMax } = (await api('groups/web/policy')).body
  t.strictSame(
    stages.map(({ permyriad }) => permyriad),
    [1000, 5000, 10_000],
  )
  t.strictSame(window, { days: [1, 2, 3, 4, 5], from: '09:00', to: '16:00', timeZone: 'Europe/Berlin' })
  t.equal(concurrentMax, 4, "a colleague's change stays")
  t.equal(
    await page.evaluate(() => document.activeElement.ariaLabel),
    'Rules: web',
    'the focus is given back',
  )

  await press('Set version: web')
  await press('1.3.0', dialog)
  t.strictSame(await dialog.locator('li button').allTextContents(), ['1.3.0', '1.1.0'])
  t.equal(await dialog.locator('pre').textContent(), NOTES)
  await look('version')
  await dialog.getByLabel('Version').fill('1.2.0')
  await press('Begin the roll-out', dialog)
  await dialog.getByRole('alert').getByText('channel web does not offer version 1.2.0').waitFor()
  await press('1.3.0', dialog)
  await confirm('Begin the roll-out')
  t.equal((await api('groups/web')).body.rollout.version, '1.3.0')

  await press('Remove: web')
  await confirm('Remove')
  await page.getByText('There is no group yet.').waitFor()
  t.strictSame(errors, [])
})

t.test('trouble, a stall and an expiring channel are shown, and the group is taken back', async t => {
  const served = await serve(t, 3 * 60)
  const { api, ask, pass, mirror, release, offered } = served
  const running = { version: '1.1.0' }
  const all = [offered[0], await release('1.3.0', { notes: NOTES })]
  await mirror.channel(all)
  for (const id of ['good', 'full']) await ask(id, running)
  await api('groups/stable/policy', {
    method: 'PATCH',
    body: { stages: [{ permyriad: 10_000, soakMinutes: 0 }] },
  })
  await api('groups/stable/rollout', { body: { action: 'target', version: '1.3.0' } })
  for (const id of ['good', 'full']) await ask(id, { ...running, isOnDemand: true })
  const reason = '/var/lib/update_engine: no space left on the device'
  for (let hour = 0; hour < 3; hour++) {
    await ask('good', { version: '1.3.0', bootId: 'b2' })
    await ask('pinned', { ...running, check: { targetVersionPrefix: '1.1.' } })
    await ask('left', { ...running, check: { left: ['1.3.0'] } })
    await ask('full', running)
    await ask('full', {
      ...running,
      check: undefined,
      events: [eventOf('failed', { errorCode: 1119, reason })],
    })
    pass(hour === 2 ? 5 : 55)
  }
  t.equal((await api('groups/stable')).body.rollout.stalled.cause, 'trouble')
  const { page, dialog, press, confirm, look, errors } = await signIn(t, served)
  await page.locator('tbody.stalled .why').getByText(reason).waitFor()
  for (const name of ['Trouble', 'Pinned', 'Left by hand'])
    await page.getByRole('gridcell', { name, exact: true }).waitFor()

  const day = 86_400_000
  const [created, expires] = [-5 * day, 2 * day].map(ms => new Date(Date.now() + ms).toISOString())
  await mirror.channel(all, { created, expires, revoked: ['1.2.0'] })
  await api('releases')
  await page.getByText('Roll-out stalled: stable · Channel expires soon: stable').waitFor()
  await look('stalled')
  await press(/^stable expires in/)
  t.equal(await dialog.locator('pre').textContent(), NOTES)
  t.match(await dialog.locator('dl').textContent(), /Revoked1.2.0/)
  await look('channel')
  await page.keyboard.press('Escape')

  await page.getByRole('button', { name: 'Roll back: stable' }).focus()
  await page.keyboard.down('Enter')
  await dialog.getByText('1 machine will roll back to 1.1.0.').waitFor()
  // A key that is held down confirms nothing.
  await page.keyboard.down('Enter')
  await page.keyboard.up('Enter')
  await look('back')
  await confirm('Roll back')
  await page.getByText('Rollback to 1.1.0', { exact: true }).waitFor()
  t.match((await ask('good', { version: '1.3.0', bootId: 'b2' })).check, { version: '1.1.0', isBack: true })
  t.strictSame(errors, [])
})

t.test('machines are removed, and the operator signs out', async t => {
  const served = await serve(t, 2 * 24 * 60)
  const { api, ask, pass } = served
  for (const id of ['old1', 'old2']) await ask(id)
  pass(2 * 24 * 60)
  for (const id of ['m1', 'm2']) await ask(id)
  const { page, dialog, press, confirm, look, errors } = await signIn(t, served)
  await page.getByText('No version is set: stable · 1.2.0 is available for stable').waitFor()
  await page.getByRole('gridcell', { name: 'name-of-m1' }).click()
  await page.locator('.life').getByText('127.0.0.1').waitFor()
  await look('machine')
  await press('Remove')
  await confirm('Remove')
  await page.getByText('1 machine, 2 retired').waitFor()
  t.equal(await page.evaluate(() => document.activeElement.id), 'machines', 'the focus goes to the list')

  await press('Retired 2')
  await page.getByRole('gridcell', { name: 'name-of-old1' }).waitFor()
  await press('Remove old machines')
  await dialog.getByText('No machine has been out of contact for that long.').waitFor()
  await dialog.getByLabel('Days').fill('1')
  await dialog.getByText('This removes 2 machines: name-of-old1, name-of-old2.').waitFor()
  await look('remove')
  await confirm('Remove')
  t.strictSame(
    (await api('machines')).body.machines.map(({ id }) => id),
    ['m2'],
  )

  t.strictSame(
    (await page.context().cookies()).map(({ path }) => path),
    ['/updates/api/v1'],
  )
  await page.reload()
  await press('Sign out')
  await page.getByLabel('Token').waitFor()
  t.strictSame([await page.context().cookies(), errors], [[], []])
})

t.test('a viewer sees the rules, and can change nothing', async t => {
  const served = await serve(t)
  await served.ask('m1')
  const token = await makeToken(served.server().state.store.database, 'bob', 'viewer')
  const { page, dialog, press } = await signIn(t, served, token)
  await press('Rules: stable')
  const silence = dialog.getByLabel('Minutes of silence')
  t.strictSame([await silence.inputValue(), await silence.isDisabled()], ['60', true])
  t.equal(await page.getByRole('button', { name: /Save|New group|Remove|Roll back/ }).count(), 0)
})
