// WordPress with MariaDB, on one machine: a wrong password is rolled back, and a database that stops gives one alert.

import { once } from 'node:events'
import { request } from 'node:http'
import { text } from 'node:stream/consumers'
import { setTimeout as pause } from 'node:timers/promises'
import t from 'tap'
import { silent } from '#lib/progress.ts'
import { HOST_FROM_GUEST } from '../../../build/vm/cluster/host/discovery.ts'
import { applicationRegistry } from '../../../build/vm/registry/host/applications.ts'
import { registryServer } from '../../../build/vm/registry/host/folder.ts'
import { Hooks } from '../../apps/lib/hooks.ts'
import { freePort } from '../../bench/etcd/host/stage.ts'
import { runInOrder } from '../backups/steps.ts'
import { ROOT } from '../lib/image.ts'
import { keptSingle } from '../lib/kept.ts'
import { Lab } from './lab.ts'
import { REGISTRY } from './registry.ts'
import { WORDPRESS_IMAGES } from './wordpress-images.ts'

const MACHINE = 'core-01'
const DEPLOY = ['deploy', '--yes', '--route', 'http://blog.test=wordpress:80', 'blog/compose.yaml']
/** As in the files that people copy, WordPress has no health check. */
const composeWith = (password: string) => `services:
  wordpress:
    image: ${REGISTRY}/library/wordpress:6
    restart: always
    depends_on: {db: {condition: service_healthy}}
    environment: {WORDPRESS_DB_HOST: db, WORDPRESS_DB_NAME: notes, WORDPRESS_DB_USER: writer, WORDPRESS_DB_PASSWORD: ${password}}
    volumes: ["html:/var/www/html"]
  db:
    image: ${REGISTRY}/library/mariadb:11
    restart: always
    environment: {MARIADB_DATABASE: notes, MARIADB_USER: writer, MARIADB_PASSWORD: hush-hush}
    healthcheck: {test: [CMD, healthcheck.sh], interval: 20s, timeout: 1m, start_period: 5m}
    volumes: ["db:/var/lib/mysql"]
volumes: {html: , db: }
`
const INSTALLATION = new URLSearchParams({
  weblog_title: 'Notes',
  user_name: 'ann',
  admin_email: 'ann@blog.test',
  admin_password: 'hush-admin',
  admin_password2: 'hush-admin',
})
const POST = /^200 .*<h2>Hello world!<\/h2>/s
const NO_DATABASE = /^500 .*Error establishing a database connection/s
const TABLESPACE = "$(docker volume inspect -f '{{.Mountpoint}}' blog_db)/ibdata1"
/** A route whose errors had no known cause would be a trouble after three minutes and ten errors. */
const OUTAGE = { msMin: 4 * 60_000, errorsMin: 20 }
const VISIT_MS_MAX = 5 * 60_000
const VISIT_PAUSE_MS = 3_000
const WAIT_MS_MAX = 15 * 60_000

/** `Visitor` asks the machine's proxy, which a port of this host leads to. */
class Visitor {
  readonly #port: number

  constructor(port: number) {
    this.#port = port
  }

  /** Returns the status and the page as one text. */
  async visit(path = '/', form?: URLSearchParams): Promise<string> {
    const headers = {
      host: 'blog.test',
      ...(form && { 'content-type': 'application/x-www-form-urlencoded' }),
    }
    const where = { host: '127.0.0.1', port: this.#port, path, agent: false }
    const signal = AbortSignal.timeout(VISIT_MS_MAX)
    const asked = request({ ...where, method: form ? 'POST' : 'GET', headers, signal }).end(form?.toString())
    const [answer] = await once(asked, 'response')
    return `${answer.statusCode} ${await text(answer)}`
  }

  /** Asks for the home page again and again. */
  async until(what: string, holds: (page: string) => boolean): Promise<void> {
    for (const endAt = performance.now() + WAIT_MS_MAX; ; await pause(VISIT_PAUSE_MS)) {
      const page = await this.visit().catch(String)
      if (holds(page)) return
      if (performance.now() > endAt) throw new Error(`${what}: not in time; last seen: ${page.slice(0, 300)}`)
    }
  }
}

/** `connect` gives the machine a registry with both images, and returns a visitor. */
async function connect(t, lab: Lab, { tools, cache }): Promise<Visitor> {
  const context = { root: ROOT, cache, progress: silent }
  const server = registryServer(await applicationRegistry(tools, context, undefined, WORDPRESS_IMAGES))
  await once(server.listen(0, '127.0.0.1'), 'listening')
  t.teardown(() => server.close().closeAllConnections())
  const port = await freePort()
  const registry = ['-R', `${REGISTRY}:127.0.0.1:${server.address().port}`]
  const proxy = ['-L', `127.0.0.1:${port}:127.0.0.1:80`]
  lab.orlop.open('ssh', MACHINE, '--', '-N', '-o', 'ControlPath=none', ...registry, ...proxy)
  await lab.orlop.until('the registry', async () =>
    (await lab.script(MACHINE, `curl -si ${REGISTRY}/v2/`)).includes(' 200 '),
  )
  return new Visitor(port)
}

t.setTimeout(0)
await t.test('on one machine', { timeout: 0 }, async t => {
  const { orlop, laboratory } = await keptSingle(t)
  const [lab, hooks] = [await Lab.open(orlop.home), await Hooks.open()]
  t.teardown(() => hooks.close())
  await lab.installIngress([MACHINE])
  const visitor = await connect(t, lab, laboratory)
  const deploy = async (password: string) => {
    await lab.write({ 'blog/compose.yaml': composeWith(password) })
    return await lab.shown(...DEPLOY)
  }
  // The first message is the test of `alerts --to`.
  const alerts = () => hooks.bodies('/').slice(1)

  await runInOrder(t, {
    async 'WordPress is installed through its route, and shows a post'(t) {
      t.match(await deploy('hush-hush'), /^0 .*db: healthy.*wordpress: healthy.*blog runs revision 1\n/s)
      if (!t.passing()) return
      await visitor.until('the way to the installation', page => page.startsWith('302 '))
      t.match(await visitor.visit('/wp-admin/install.php?step=2', INSTALLATION), /^200 .*<h1>Success!/s)
      t.match(await visitor.visit(), POST)
      t.match(
        await lab.shown('alerts', '--to', `http://${HOST_FROM_GUEST}:${hooks.host.split(':')[1]}/`),
        /^0 /,
      )
    },
    async "a wrong password is rolled back, with WordPress's own line"(t) {
      t.match(
        await deploy('hush-hsuh'),
        /^1 .*wordpress: failed on core-01: http:\/\/blog\.test answers 500 after 90 s, and revision 1 did not: Error establishing a database connection.*blog is back at revision 1\n/s,
      )
      if (!t.passing()) return
      t.match(await visitor.visit(), POST)
      await visitor.until('the alert of the roll-out', () => alerts().length > 0)
      t.match(alerts()[0], /^blog: revision 2 failed.* answers 500 .*$/)
    },
    async 'a database that stops under visitors gives one alert'(t) {
      // MariaDB exits at each start while it cannot write this file.
      const stop = `chmod 0 ${TABLESPACE} && docker stop $(docker ps -q -f name=blog.db) >/dev/null && echo stopped`
      t.equal(await lab.script(MACHINE, stop), 'stopped\n')
      await visitor.until("WordPress's error", page => NO_DATABASE.test(page))
      let errors = 0
      const endAt = performance.now() + OUTAGE.msMin
      await visitor.until('the alert', page => {
        if (NO_DATABASE.test(page)) errors++
        return errors >= OUTAGE.errorsMin && performance.now() > endAt && alerts().length > 1
      })
      t.match(alerts()[1], /^blog: db is down\. .*$/)
      t.match(await lab.shown('apps', 'blog'), /db +0\/1/)
      const { traffic } = JSON.parse(await lab.said('apps', '--json', 'blog'))
      t.ok(traffic.routes[0].errors >= errors, `the proxy has counted the ${errors} errors`)
      // With an open trouble its status is 1.
      const { open, pending } = JSON.parse((await lab.shown('alerts', '--json')).replace(/^1 /, ''))
      t.strictSame(open.map(({ key }) => key).sort(), ['rollout blog 2', 'service blog db'])
      t.notMatch(pending.map(({ key }) => key).join(), 'routes', 'no alert about the route is on its way')
    },
    async 'the database returns with the post, and the alert is resolved'(t) {
      t.equal(await lab.script(MACHINE, `chmod 660 ${TABLESPACE}`), '')
      await visitor.until('the post', page => POST.test(page))
      await visitor.until('the end of the alert', () => alerts().length > 2)
      t.comment(alerts().join('\n'))
      t.strictSame(alerts().slice(2), ['Resolved: blog: db is down'])
    },
  })
})
