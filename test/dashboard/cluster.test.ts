// One page, never reloaded, while things happen to a cluster with a real appd, fleet and etcd.

import t from 'tap'
import { patience } from '../lib/pace.ts'
import { openBrowser } from '../server-page/browser.ts'
import { HOSTILE, HOSTILE_SHOWN } from './seen.ts'
import { launch, openCluster, print, reader, Served } from './stage.ts'

const timeout = patience(180_000)
const DB = 'reader.db.r1@1.service'

t.setTimeout(3 * timeout)
const browser = await openBrowser()
if (browser === undefined) {
  t.plan(0, 'there is no chromium on PATH')
  process.exit()
}
const cluster = await openCluster()
const [first, home, third] = cluster.machines
const served = await Served.start(`${first.root}/run/fleet.sock`)
t.teardown(async () => {
  await browser.close()
  await served.close()
  await cluster.close()
})
const page = await browser.newPage()
page.setDefaultTimeout(patience(60_000))
const [errors, loads] = [[], []]
page.on('pageerror', error => errors.push(error.message))
page.on('load', () => loads.push(page.url()))
await page.goto(served.url)

const says = text => page.getByRole('heading', { level: 1, name: text }).waitFor()
const trouble = text => page.locator('.troubles li', { hasText: text })
const journal = page.getByRole('log')
const focused = () =>
  page.evaluate(() => document.activeElement.ariaLabel ?? document.activeElement.textContent)

/** Presses Tab until the focus is there. Each stop on the way must show that it has the focus. */
async function tabTo(t, name) {
  for (let presses = 0; presses < 30; presses++) {
    await page.keyboard.press('Tab')
    const isShown = await page.evaluate(() => {
      const element = document.activeElement
      return (
        element === document.body ||
        (getComputedStyle(element).outlineStyle !== 'none' && element.getBoundingClientRect().top >= 0)
      )
    })
    if (!isShown) t.fail(`the focus on ${await focused()} cannot be seen`)
    if (name.test(await focused())) return
  }
  throw new Error(`Tab does not reach ${name}`)
}

t.test('an app appears, with the facts of all machines', { timeout }, async t => {
  t.match(served.url, /^http:\/\/127\.0\.0\.1:\d+\/#[0-9a-f]{32}$/)
  await says('3 machines, 0 apps: all is well')
  await cluster.deploy(reader(), { home: 'core-02' })
  await says('3 machines, 1 app: all is well')
  await page
    .getByRole('row', { name: /core-02 10\.0\.0\.2 1\.5 of 4\.0 GiB.*11 of 40 GiB.*reader 0\.1\.0/ })
    .waitFor()
  t.equal((await served.logins()).length, 1, 'fleet and appd share one login')
})

t.test(
  "by keyboard: another machine's journal follows, as text, and the focus returns",
  { timeout },
  async t => {
    await print(
      home,
      DB,
      Array.from({ length: 5_100 }, (_, at) => `old ${at}`),
    )
    await tabTo(t, /^reader\.db/)
    await page.keyboard.press('Enter')
    await journal.getByText('old 5099').waitFor()
    await print(home, DB, [HOSTILE, 'a new line'])
    await journal.getByText('a new line').waitFor()
    t.equal(await journal.locator('span').nth(-2).textContent(), HOSTILE_SHOWN)
    t.equal(await page.locator('img').count(), 0)
    t.equal(await journal.locator('p').count(), 5_000)
    const belowView = () => journal.evaluate(box => box.scrollHeight - box.scrollTop - box.clientHeight)
    t.ok((await belowView()) < 2, 'the newest line is in view')
    await page.getByText('Unit file').waitFor()
    await tabTo(t, /^Unit file$/)
    await page.keyboard.press('Enter')
    await page.getByText('MachineOf=reader.home.service').waitFor()
    await tabTo(t, /^Journal$/)
    await page.keyboard.press('Home')
    await page.getByText('scroll to the end to follow').waitFor()
    await print(home, DB, ['while reading'])
    await journal.getByText('while reading').waitFor()
    t.ok((await belowView()) > 100, 'a reader of old lines is left where they are')
    await page.keyboard.press('End')
    await page.getByText('following').waitFor()
    await page.keyboard.press('Escape')
    await journal.waitFor({ state: 'detached' })
    t.equal(await focused(), `${DB} on core-02: running`)
  },
)

t.test('a lost tunnel is named with its time, and page and journal go on after it', { timeout }, async t => {
  await page.keyboard.press('Enter')
  await journal.getByText('while reading').waitFor()
  const mend = await served.cutTunnel()
  await trouble('the tunnel could not be opened').waitFor()
  t.match(await trouble('tunnel').textContent(), /^no connection to 203\.0\.113\.7 \(since \d\d:\d\d:\d\d/)
  t.equal(await page.locator('.stale article').count(), 1, 'the app stays, in grey')
  await print(home, DB, ['during the outage'])
  await mend()
  await journal.getByText('during the outage').waitFor()
  t.equal(await journal.getByText('while reading').count(), 1, 'no line is doubled')
  await page.keyboard.press('Escape')
  await says('all is well')
})

t.test('a unit of no app fails, and goes while its panel is open', { timeout }, async t => {
  await launch(first.fleet, 'backup.service', `[X-Fleet]\nMachineID=${third.fleet.id}`)
  await page.getByRole('button', { name: 'backup.service on core-03: running' }).waitFor()
  await print(third, 'backup.service', ['the disk is full'])
  third.systemd.end('backup.service', 'failed', 'failed')
  await says('backup.service has failed on core-03')
  await tabTo(t, /^Journal of backup/)
  await page.keyboard.press('Enter')
  await journal.getByText('the disk is full').waitFor()
  await cluster.fleet.fleetctl(['destroy', 'backup.service'])
  await page.getByText('gone', { exact: true }).waitFor()
  await page.keyboard.press('Escape')
  await journal.waitFor({ state: 'detached' })
  t.equal(await page.evaluate(() => document.activeElement.tagName), 'H1', 'the focus is not lost')
})

t.test('a failed roll-out has its reason and last lines', { timeout }, async t => {
  await cluster.deploy(reader({ CRASH: '1', DB_PASSWORD: 'marked-7c1e' }))
  await says('reader: revision 2 failed, rolled back to revision 1')
  t.match(
    await trouble('revision 2').textContent(),
    /app on core-0\d: it exited 3 times.*cannot start with CRASH=1/s,
  )
  t.notMatch(await page.content(), 'marked-7c1e')
})

t.test('the home dies', { timeout }, async t => {
  await cluster.killAppd(home)
  await home.fleet.node.kill()
  await says('core-02 is unreachable')
  await trouble('waits for core-02, which has its data').waitFor()
  t.match(
    await trouble('core-02 is unreachable').textContent(),
    /since \d\d:\d\d:\d\d.*It has the data of reader/,
  )
  t.match(await page.title(), /^✕ core-02 is unreachable/)
})

t.test('the end of fleetctl is said too', { timeout }, async t => {
  await served.close()
  await says('fleetctl dashboard does not answer')
  t.strictSame(loads, [served.url], 'the page was loaded once')
  t.strictSame(errors, [])
})
