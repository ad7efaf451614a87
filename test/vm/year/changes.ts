// Three things change while nobody is logged in: a security fix, deploys from CI, and a newer image.

import { readFile } from 'node:fs/promises'
import { join } from 'node:path'
import type { Test } from 'tap'
import type { AppBody } from '#lib/apps/shapes.ts'
import { failuresOf } from '../../apps/lib/dns/visitor.ts'
import { ciScripts } from '../../lib/ci-page.ts'
import { typed } from '../../lib/manual.ts'
import { SYSTEM, shortenSoak, slowly } from '../builder/scene.ts'
import type { Typed } from '../servers/lib/operator.ts'
import { APPS, WITH_DATA } from './apps.ts'
import { HOME, untilServed } from './first-day.ts'
import { enter, LOGIN_EACH_MS, output, told } from './owner.ts'
import type { Year } from './scene.ts'
import { nothingIsLost, underRequests, untilAnswered } from './visitors.ts'

const MINIFLUX = 'miniflux/miniflux'

const appOf = async (year: Year, name: string): Promise<AppBody> =>
  JSON.parse(await output(year, `orlop apps ${name} --json`))

/** `runCi` pushes an image of Miniflux, and runs the job of docs/ci.md, which has only the deploy key and the host keys. */
async function runCi(
  { owner, registry }: Year,
  commit: string,
  variables: Record<string, string>,
): Promise<Typed> {
  await registry.push(MINIFLUX, `sha-${commit}`, variables)
  Object.assign(owner.env, {
    GITHUB_SHA: commit,
    DEPLOY_KEY: (await readFile(join(owner.user.home, 'reader-ci'), 'utf8')).trim(),
    KNOWN_HOSTS: (await owner.read('cluster/known_hosts')).trim(),
  })
  return await owner.enter(`mkdir -p ~/job && cd ~/job\n${ciScripts().github.replace('web=', 'app=')}`)
}

/** `securityFix` publishes Debian's real fix of openssl, and lets the builder's night begin. */
export async function securityFix(t: Test, year: Year): Promise<void> {
  const { owner, debian, schedule, living } = year
  const systems = () => Promise.all(living.map(({ address }) => owner.ssh(`core@${address}`, SYSTEM)))
  const [before] = await systems()
  await owner.ssh(`core@${living[0]!.address}`, shortenSoak(living[0]!))
  let message = ''
  const accounts = await underRequests(year, 'a security fix', async visitors => {
    debian.held.clear()
    await debian.publish()
    await schedule.runNight()
    console.log('# the night is over')
    year.allowChecks()
    message = await told(year, /^All 3 machines run /)
    await untilServed(year)
    await untilAnswered(visitors)
  })
  const [release, fixed] = [/run ([\d.]+\d)/.exec(message)![1], debian.fixed('libssl3t64')]
  t.match(message, `openssl ${before!.split(' ')[1]} → ${fixed}, names CVE-`)
  t.strictSame(await systems(), Array(3).fill(`${release} ${fixed}`))
  nothingIsLost(t, { www: accounts.www })
  for (const name of WITH_DATA) {
    const { failed, lostAt } = accounts[name]
    t.strictSame(lostAt, [], `${name} has lost no row`)
    t.strictSame(
      failuresOf(failed).filter(line => !line.includes('Error: 503 ')),
      [],
      `${name} fails only by a 503 of the proxy`,
    )
    t.equal((await appOf(year, name)).home!.name, HOME, 'the restart of the home was not taken for a death')
  }
  t.match(await enter(year, 'orlop cluster status'), 'No fix waits')
}

/** `deployFromCi` gives CI its key, with which that gives reader a new image and a migration. */
export async function deployFromCi(t: Test, year: Year): Promise<void> {
  await enter(year, typed('ci.md', 'ssh-keygen'))
  await enter(year, typed('ci.md', 'mkdir'))
  t.match(await enter(year, typed('ci.md', 'orlop cluster apply')), '+ deploy key github for reader')
  const accounts = await underRequests(year, 'a deploy from CI', async visitors => {
    t.match(await runCi(year, 'good', { COMMIT: 'good' }), { status: 0, text: /reader runs revision 2$/ })
    await untilAnswered(visitors)
  })
  nothingIsLost(t, accounts)
  t.equal(await output(year, 'orlop exec -T reader app sh -c "echo \\$COMMIT"'), 'good\n')
}

/** `badDeploy` follows `deployFromCi` with an image that does not start, and then with its correction. */
export async function badDeploy(t: Test, year: Year): Promise<void> {
  const accounts = await underRequests(year, 'a bad deploy from CI, and its correction', async visitors => {
    // The migration passes, and the program then finds that it cannot listen.
    t.match(await runCi(year, 'bad', { LISTEN_ADDR: '0.0.0.0:99999' }), {
      status: 1,
      text: /app: failed on .*invalid port.*reader is back at revision 2/s,
    })
    await told(year, /^reader: revision 3 failed/)
    t.match(await runCi(year, 'mended', { COMMIT: 'mended' }), { status: 0, text: /reader runs revision 4$/ })
    await told(year, /^Resolved: reader: revision 3 failed/)
    await untilAnswered(visitors)
  })
  nothingIsLost(t, accounts)
}

/** `newerImage` moves WordPress's tag in the registry. */
export async function newerImage(t: Test, year: Year): Promise<void> {
  const { owner, site, registry, living } = year
  await registry.push('library/wordpress', '6', { IMAGE: 'newer' })
  const accounts = await underRequests(year, 'a newer image of WordPress', async visitors => {
    // Without this key the daily question to the registry is due.
    await owner.ssh(`core@${living[0]!.address}`, 'etcdctl rm /_orlop/images')
    await slowly('the newer image', LOGIN_EACH_MS, async () => {
      const { headers } = await site.visit(`https://${APPS.blog.host}/`, living[0]!)
      return headers['x-image'] === 'newer' || undefined
    })
    await untilAnswered(visitors)
  })
  nothingIsLost(t, accounts)
  await enter(year, 'orlop apps blog')
  t.match((await appOf(year, 'blog')).history!.at(-1), { by: 'auto-update' })
}
