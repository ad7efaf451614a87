// The page with a large and hostile cluster, and from the one-file fleetctl before a cluster without appd.

import { spawnSync } from 'node:child_process'
import { join } from 'node:path'
import t from 'tap'
import { listen } from '#lib/http/host/listen.ts'
import { bundleFleetctl } from '../../build/bundle/host/fleetctl.ts'
import { bundlePage } from '../../daemons/fleetctl/dashboard/host/bundle.ts'
import { Dashboard } from '../../daemons/fleetctl/dashboard/host/server.ts'
import { Watch } from '../../daemons/fleetctl/dashboard/host/watch.ts'
import { LiveFleet } from '../fleet/lib/live.ts'
import { fixOf, reportWith } from '../lib/fixes.ts'
import { patience } from '../lib/pace.ts'
import { openBrowser } from '../server-page/browser.ts'
import { addUnit, appOf, HOSTILE, HOSTILE_SHOWN, idOf, seenOf, serviceOf } from './seen.ts'
import { launch, Served } from './stage.ts'

const timeout = patience(120_000)
const LONG = 'w'.repeat(58)

t.setTimeout(2 * timeout)
const browser = await openBrowser()
if (browser === undefined) {
  t.plan(0, 'there is no chromium on PATH')
  process.exit()
}
t.teardown(() => browser.close())

async function open(t, url) {
  const page = await browser.newPage()
  page.setDefaultTimeout(patience(60_000))
  page.on('pageerror', error => t.fail(error.message))
  page.on('console', message => /Content Security/.test(message.text()) && t.fail(message.text()))
  t.teardown(() => page.close())
  await page.goto(url)
  return page
}

function crowded() {
  const seen = seenOf(20, LONG)
  const name = 'a'.repeat(40)
  const failure = {
    revision: 2,
    service: LONG,
    machine: HOSTILE,
    reason: HOSTILE,
    lines: [HOSTILE, LONG.repeat(8)],
  }
  const routes = [{ host: `${LONG}.example.com`, path: `/${LONG}`, isPlain: false }]
  const short = {
    ...serviceOf(name, 'db', 2, LONG),
    wanted: 3,
    why: HOSTILE,
    image: HOSTILE,
    root: [HOSTILE, LONG.repeat(3)],
  }
  const services = [serviceOf(name, LONG, 20, LONG), short]
  const counts = { urls: [`https://${LONG}.example.com/${LONG}`], requests: 123_456_789, errors: 12_345_678 }
  const traffic = { routes: [{ ...counts, latencyMs: 1840 }], silent: [LONG, HOSTILE] }
  seen.facts.get(idOf(1)).facts.load = { average: 112.5, processors: 128 }
  seen.apps.apps = [
    appOf(name, { failure, routes, traffic, services, home: { id: idOf(1), name: LONG, isUp: true } }),
  ]
  seen.listing.names[idOf(0)] = HOSTILE
  seen.facts.set(idOf(2), {
    facts: { version: LONG, update: { operation: 'IDLE', hasFailed: true, reason: HOSTILE } },
  })
  const fixes = Array.from({ length: 40 }, (_, at) =>
    fixOf({ source: at === 0 ? HOSTILE : LONG, since: Date.now() }),
  )
  seen.listing.report = reportWith({ ranAt: Date.now(), fixes })
  for (let at = 0; at < 500; at++) {
    const unit = `${at % 7 === 0 ? LONG.repeat(4) : 'unit'}@${at}.service`
    addUnit(seen, unit, at % 20, ...(at % 50 === 0 ? ['failed/failed', HOSTILE] : []))
  }
  return seen
}

t.test('20 machines and 500 units, with long and hostile names', { timeout }, async t => {
  const watch = new Watch(crowded())
  watch.link = {
    details: async () => ({ text: [HOSTILE, LONG.repeat(9)], why: HOSTILE, problems: [] }),
    async *journal() {
      yield { at: 1, text: LONG.repeat(9) }
    },
  }
  const { server } = new Dashboard(watch, (await bundlePage()).files, 'ab')
  const { port } = await listen(server, { host: '127.0.0.1', port: 0 })
  t.teardown(() => server.close().closeAllConnections())
  const page = await open(t, `http://127.0.0.1:${port}/#ab`)
  for (const name of ['Show all 12', 'Show all 40', 'Show all 500'])
    await page.getByRole('button', { name }).press('Enter')
  await page.locator('.units li').nth(499).waitFor()
  t.equal(await page.locator('.fixes li').count(), 40)
  const overflowing = () =>
    page.evaluate(() =>
      [...document.querySelectorAll('html, body *')]
        .filter(element => {
          const isCut = getComputedStyle(element).textOverflow === 'ellipsis'
          const isTooWide = element.clientWidth > 0 && element.scrollWidth > element.clientWidth + 1 && !isCut
          return isTooWide || element.getBoundingClientRect().right > innerWidth + 0.5
        })
        .map(element => `${element.tagName}.${element.className}`)
        .slice(0, 5),
    )
  for (const width of [1280, 961, 800, 375, 320]) {
    await page.setViewportSize({ width, height: 700 })
    t.strictSame(await overflowing(), [], `nothing overflows ${width} pixels`)
  }
  t.equal(await page.getByRole('link').getAttribute('href'), `https://${LONG}.example.com/${LONG}`)
  await page.getByRole('button', { name: 'Skip to machines' }).press('Enter')
  t.equal(await page.evaluate(() => `${document.activeElement.textContent} ${location.hash}`), 'Machines #ab')
  await page.getByRole('searchbox').pressSequentially('failed unit@15')
  await page.locator('.units li').nth(1).waitFor({ state: 'detached' })
  t.equal(await page.locator('.units .name').textContent(), 'unit@150.service')
  await page
    .getByRole('button', { name: /^Journal of w/ })
    .first()
    .click()
  await page.getByText('Unit file').click()
  await page.locator('.journal time').waitFor()
  t.strictSame(await overflowing(), [], 'nor does the panel')
  const text = await page.locator('body').textContent()
  t.ok(text.includes(HOSTILE_SHOWN))
  t.notMatch(text, /[\x1b\u202e]/)
  t.equal(await page.locator('img').count(), 0, 'no text has become an element')

  const stranger = await open(t, `http://127.0.0.1:${port}/#cd`)
  await stranger.getByRole('heading', { name: 'this address is not valid' }).waitFor()
  t.equal(await stranger.locator('.machines').count(), 0, 'another token shows nothing')
})

t.test('the one file shows what fleet knows without appd, and that etcd is away', { timeout }, async t => {
  const program = join(t.testdir(), 'fleetctl.cjs')
  await bundleFleetctl(program)
  const fleet = await LiveFleet.open({ ttlMs: patience(5_000) })
  await launch(await fleet.add('a'), 'hello.service')
  const served = await Served.start(fleet.socketOf('a'), [], program)
  t.teardown(async () => {
    process.kill(fleet.etcdPid, 'SIGCONT')
    await served.close()
    await fleet.close()
  })
  const page = await open(t, served.url)
  const says = name => page.getByRole('heading', { level: 1, name }).waitFor()
  await says('1 machine, 1 unit: all is well')
  await page.getByText('This is what fleet knows').waitFor()
  await page.getByRole('button', { name: 'hello.service on aaaaaaaa: running' }).click()
  await page.getByText('hello.service line 5000 on a').waitFor()
  await page.getByRole('button', { name: 'Close' }).click()
  process.kill(fleet.etcdPid, 'SIGSTOP')
  await says('etcd is unreachable')
  t.match(
    await page.locator('.troubles li').textContent(),
    /^etcd is unreachable \(since \d\d:\d\d:\d\d.*etcd/,
  )
  process.kill(fleet.etcdPid, 'SIGCONT')
  await says('all is well')

  const run = (...words) => {
    const env = { FLEETCTL_ENDPOINT: `unix://${fleet.folder}/none.sock` }
    const { status, stdout, stderr } = spawnSync(process.execPath, [program, 'dashboard', ...words], { env })
    return `${status} ${stdout}${stderr}`
  }
  t.match(run(), /^1 fleet on this machine does not answer .*; set FLEETCTL_TUNNEL.*\n$/)
  t.match(run('--port', new URL(served.url).port), /^1 port \d+ is in use; choose another.*\n$/)
  t.equal(run('--port', '70000'), '2 --port must be at most 65535\n')
})
