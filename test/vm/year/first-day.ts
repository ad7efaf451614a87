// The first day: three stock servers become a cluster with its apps and every protection, by the manual's commands.

import { isDeepStrictEqual } from 'node:util'
import type { Test } from 'tap'
import type { AppBody } from '#lib/apps/shapes.ts'
import { lookUp } from '../../apps/lib/dns/visitor.ts'
import { typed } from '../../lib/manual.ts'
import { lendDocker } from '../servers/lib/docker.ts'
import { eventually } from '../servers/lib/steps.ts'
import { ADD_TOKEN, APPS, FORM, INSTALLATION, WITH_DATA, writeProjects } from './apps.ts'
import { enter, told, untilJson } from './owner.ts'
import type { Steps, Year } from './scene.ts'

/** It is not the builder, whose death test/vm/builder has. */
export const HOME = 'core-02'

/** `untilServed` waits until all names have just the living servers' addresses, and each of those serves each app. */
export async function untilServed({ site, provider, living }: Year): Promise<void> {
  const addresses = living.map(({ address }) => address).sort()
  for (const { host, page } of Object.values(APPS)) {
    await eventually(`the addresses of ${host}`, async () =>
      isDeepStrictEqual((await lookUp(host, provider.dnsPort)).map(one => one.address).sort(), addresses),
    )
    for (const server of living)
      await eventually(
        `${host} on ${server.name}`,
        async () => (await site.visit(`https://${host}${page}`, server)).status === 200,
      )
  }
}

/** `untilProtected` waits until each app with data can fail over, or has done so today. */
export async function untilProtected(year: Year): Promise<void> {
  for (const app of WITH_DATA)
    await untilJson<AppBody>(
      year,
      `orlop apps ${app}`,
      `the failover of ${app}`,
      ({ failover }) => failover?.state === 'ready' || failover?.state === 'resting',
    )
}

/** `firstDay` returns the steps. `scene` ends what they start. */
export const firstDay = (scene: Test, year: Year): Steps => ({
  async 'one command makes a cluster that runs reader behind its firewall'(t) {
    const { owner, servers, authority } = year
    await writeProjects(owner)
    await enter(year, 'git init -q')
    await lendDocker(scene, owner, `core@${servers[2]!.address}`)
    // An emulated builder would compress each release for twenty minutes, and the site has no way to Let's Encrypt.
    const more = `--quick -- --home ${HOME} --acme ${authority.url}`
    const said = await enter(year, `${typed('production.md', 'orlop cluster create')} ${more}`, {
      '=web:80': '=front',
    })
    t.match(said, /core-01 .*builds and serves the updates.*Firewall: on\..*reader runs revision 1/s)
  },
  async 'alerts, off-site backups and DNS are set'(t) {
    await enter(year, typed('production.md', 'orlop alerts --to'))
    await told(year, /test/)
    t.match(await enter(year, typed('production.md', 'orlop backups --to')), /^protected: /m)
    await enter(year, typed('dns.md', 'orlop dns --provider'))
    await enter(year, ADD_TOKEN)
  },
  async 'WordPress is deployed, and installed through its route'(t) {
    const { site, servers, authority } = year
    const { host } = APPS.blog
    const flags = `--route ${host}=wordpress:80 --home ${HOME} --acme ${authority.url}`
    t.match(await enter(year, `cd blog && orlop deploy ${flags}`), 'blog runs revision 1')
    await enter(year, 'orlop cp blog blog/year.php wordpress:/var/www/html/wp-content/mu-plugins')
    await eventually(
      'the way to the installation',
      async () => (await site.visit(`https://${host}/`, servers[0]!)).status === 302,
    )
    const asking = { method: 'POST', headers: FORM, body: INSTALLATION }
    t.match(
      (await site.visit(`https://${host}/wp-admin/install.php?step=2`, servers[0]!, asking)).body,
      '<h1>Success!',
    )
  },
  async 'an app without data is deployed, and all machines serve all apps'(t) {
    const flags = `--route ${APPS.www.host}=web:80 --acme ${year.authority.url}`
    t.match(await enter(year, `cd www && orlop deploy ${flags}`), 'www runs revision 1')
    await untilServed(year)
  },
  async 'the apps with data can fail over'(t) {
    for (const app of WITH_DATA)
      t.match(
        await enter(year, typed('failover.md', 'orlop backups shop --failover'), { shop: app }),
        'have the new settings',
      )
    await untilProtected(year)
  },
})
