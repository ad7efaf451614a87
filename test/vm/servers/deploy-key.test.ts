// docs/ci.md on one server: its commands and both of its jobs as written, and all that the key must not get.
// Then the second app of docs/staging.md.

import { execFile } from 'node:child_process'
import { once } from 'node:events'
import { mkdir, readFile } from 'node:fs/promises'
import { join } from 'node:path'
import t from 'tap'
import { registryServer, writeRegistry } from '../../../build/vm/registry/host/folder.ts'
import { busyboxFiles, imageOf } from '../../../build/vm/registry/image.ts'
import { ciScripts } from '../../lib/ci-page.ts'
import { openLaboratory } from '../lib/image.ts'
import { installPackage, NO_BUILDER, Operator, openSite } from './lib/operator.ts'
import { eventually, restart } from './lib/steps.ts'

const PAGE = await readFile(join(import.meta.dirname, '../../../docs/ci.md'), 'utf8')
const [KEYGEN, ADD, APPLY, SSH] = PAGE.match(/(?<=^\$ ).*/gm)
const CI = 'ssh -o BatchMode=yes -i ~/shop-ci'

/** An app that brings its own proxy, which wants the ports of the routes. */
function proxied(image) {
  return `name: shop
services:
  proxy: {image: "${image}", init: true, command: nc -ll -p 80 -e nc web 8000, ports: ["80:80", "443:443"]}
  web: {image: "${image}", init: true, command: sh -c 'echo $$TAG > /index.html; exec httpd -f -p 8000 -h /'}
x-routes:
  - {from: "http://\${HOST}", to: "proxy:80"}
`
}

/** Returns the address of a registry whose images print their tag, and run on unless it says `bad`. */
async function serveImages(t, site, folder) {
  const { tools } = await openLaboratory()
  const files = busyboxFiles(await readFile(tools.path('usr/bin/busybox')), ['sh', 'sleep', 'nc', 'httpd'])
  const images = {}
  for (const tag of ['1', '2', 'sha-4f2a', 'sha-hub', 'sha-lab', 'bad', 'trusted']) {
    const Cmd = ['sh', '-c', `echo this is ${tag}; ${tag === 'bad' ? 'exit 3' : 'exec sleep 9999'}`]
    const Labels = tag === 'trusted' ? { 'orlop.trusted': 'true' } : {}
    const settings = { Env: ['PATH=/bin', `TAG=${tag}`], Cmd, Labels }
    images[`shop:${tag}`] = await imageOf(files, settings, 'busybox-static', 0)
  }
  await writeRegistry(folder, { ...images, 'other:1': images['shop:2'] })
  const server = registryServer(folder)
  await once(server.listen(0, '127.0.0.1'), 'listening')
  t.teardown(() => server.close().closeAllConnections())
  return await site.expose(server.address().port)
}

t.setTimeout(0)

// A check that fails does not end the test, so one run shows all.
await t.test('on one server', { timeout: 0 }, async t => {
  const site = await openSite(t)
  const orlop = await installPackage(t)
  const ann = await Operator.open(site, 'ann', orlop)
  const registry = await serveImages(t, site, join(ann.user.home, 'registry'))
  const userData = site.userData.replace(/registry-mirrors.*\]/, `insecure-registries\\":[\\"${registry}\\"]`)
  await ann.write({
    'cluster/user-data.yml': userData,
    'compose.yaml': `name: shop\nservices:\n  web: {image: "${registry}/shop:1", init: true}\n`,
    'blog.yaml': `name: blog\nservices:\n  cms: {image: "${registry}/shop:1", init: true}\n`,
  })
  const server = await site.rent({ key: ann.user.publicKey, cpus: 2 })
  const [core, deploy] = ['core', 'deploy'].map(user => `${user}@${server.address}`)
  const env = { ...ann.env, PATH: `${ann.env.PATH}:${join(orlop, '..')}` }
  /** Returns the exit status and all output. */
  const sh = (line, more = {}) =>
    new Promise(resolve => {
      const options = { cwd: ann.folder, env: { ...env, ...more } }
      execFile('bash', ['-eo', 'pipefail', '-c', `exec 2>&1 < /dev/null\n${line}`], options, (error, out) => {
        // ssh ends its own lines with CR LF, and tap's reader stops at a CR within a line.
        console.log(
          `$ ${line}\n${out.replaceAll('\r', '')}status ${error?.code ?? 0}`.replaceAll(/^/gm, '# '),
        )
        resolve(`${error?.code ?? 0} ${out}`)
      })
    })
  const running = () =>
    ann.ssh(core, `docker inspect $(docker ps -qf name=shop) | jq -r '.[].Config.Env[]' | grep ^TAG=`)
  await server.untilLogin()
  // The jobs' first machine is then down. Without the firewall, only a rule for this account shuts the control ports.
  const flags = ['--quick', '--no-firewall', ...NO_BUILDER, '--deploy', 'compose.yaml']
  await ann.said('create', `core-02=${server.dest}`, ...flags)
  t.match(await sh('orlop cluster fleetctl deploy --yes blog.yaml'), /^0 /)
  t.equal(await ann.ssh(core, 'getent passwd deploy orlop-deploy || echo none'), 'none')

  t.comment('the commands of the page')
  t.match(await sh(`${KEYGEN}\n${ADD}\n${APPLY} --yes`), /^0 .*\+ deploy key github for shop/s)
  t.match(await sh(SSH), /^0 .*shop, revision 2\n.*shop runs revision 2\n$/s)
  t.equal(await running(), 'TAG=sha-4f2a')
  t.match(await sh('orlop apps shop'), /github/)
  t.match(await sh(SSH), /^0 .*shop: nothing to do/s)

  t.comment('the jobs of the page')
  const secrets = {
    DEPLOY_KEY: (await readFile(join(ann.user.home, 'shop-ci'), 'utf8')).trim(),
    KNOWN_HOSTS: (await ann.read('cluster/known_hosts')).trim(),
  }
  await mkdir(join(ann.folder, 'job'))
  const swapped = { '203.0.113.11': '203.0.113.12', '203.0.113.12': server.address }
  const job = (script, more) =>
    sh(`cd job\n${script.replaceAll(/203\.0\.113\.1[12]/g, one => swapped[one])}`, { ...secrets, ...more })
  const { github, gitlab } = ciScripts()
  t.match(await job(github, { GITHUB_SHA: 'hub' }), /^0 .*shop runs revision 3\n$/s)
  t.match(await job(gitlab, { CI_COMMIT_SHA: 'lab' }), /^0 .*shop runs revision 4\n$/s)
  t.match(await job(github, { GITHUB_SHA: 'absent' }), /^1 .*sha-absent/s)
  const KNOWN_HOSTS = `core-02 ${ann.user.publicKey}`
  t.match(await job(github, { GITHUB_SHA: 'hub', KNOWN_HOSTS }), /^1 .*Host key verification failed/s)
  t.match(await sh(`${CI} ${deploy} web=bad`), /^1 .*this is bad.*shop is back at revision 4\n$/s)
  t.equal(await running(), 'TAG=sha-lab')

  t.comment('what the key does not get')
  for (const words of ['', 'id', 'blog cms=2', `web=${registry}/other:1`, "'web=2; id'", "'web=$(id)'"])
    t.match(await sh(`${CI} ${deploy} ${words}`), /^2 .*This key only gives shop new images.\n$/s, words)
  // sshd drops the errors of a subsystem.
  t.equal(await sh(`${CI} -s ${deploy} sftp`), '2 ')
  t.match(await sh(`${CI} ${deploy} cms=2`), /^1 cms: the app has no such service/)
  t.match(await sh(`${CI} ${deploy} web=trusted`), /^1 .*has the label orlop.trusted/s)
  t.match(await sh(`${CI} -tt ${deploy}`), /PTY allocation request failed/)
  for (const target of ['127.0.0.1:49154', '/run/appd.sock'])
    t.match(await sh(`${CI} -W ${target} ${deploy}`), /^255 .*open failed/s)
  t.match(
    await sh(`${CI} -N -o ExitOnForwardFailure=yes -R 8080:127.0.0.1:1 ${deploy}`),
    /^255 .*forwarding failed/s,
  )
  const asDeploy = command => ann.ssh(core, `sudo -u deploy ${command} 2>&1; echo $?`)
  t.equal(await asDeploy('id -Gn'), 'nogroup\n0')
  t.match(await asDeploy('sudo -n id'), /password is required\n1$/)
  for (const target of ['127.0.0.1:2379', '127.0.0.1:49154', '--unix-socket /run/appd.sock localhost'])
    t.equal(await asDeploy(`curl -s ${target}`), '7', target)

  t.comment('a lost connection, and a request that waits')
  await sh(
    `${CI} ${deploy} web=2 > cut & until grep -q revision cut; do kill -0 $!; sleep 0.1; done; kill $!`,
  )
  t.match(await sh(`${CI} ${deploy} web=2`), /^0 waiting for up to 20 minutes: .*shop: nothing to do/s)
  t.equal(await running(), 'TAG=2')
  t.match(await sh('orlop redeploy shop web=1 --yes'), /^0 .*shop runs revision 7\n$/s)
  t.equal(await running(), 'TAG=1')

  t.comment('a restart, and a release that lacks the account')
  await restart(ann, core)
  await eventually('the key', async () => /^0 .*nothing to do/s.test(await sh(`${CI} ${deploy} web=1`)))
  await ann.ssh(core, 'sudo mount -t tmpfs none /usr/lib/orlop/deploy')
  t.match(await sh(`${CI} ${deploy} web=2`), /^255 .*Permission denied/)
  t.match(await ann.said('apply', '--dry-run'), 'the release on core-02 lets no deploy key in')
  await ann.ssh(core, 'sudo umount /usr/lib/orlop/deploy')

  t.comment("a user's own account of that name")
  const own = `users:\n  - {name: deploy, groups: [docker], ssh_authorized_keys: ["${ann.user.publicKey}"]}\n`
  await ann.write({ 'cluster/user-data.yml': userData + own })
  await ann.said('apply', '--yes')
  t.match(await ann.said('apply', '--dry-run'), 'deploy keys log in as orlop-deploy')
  t.match(
    await sh(`ssh ${deploy} 'id -Gn; sudo -n orlop-redeploy -h'`),
    /^1 deploy docker\n.*password is required/,
  )
  t.match(await sh(`${CI} orlop-${deploy} web=1`), /^0 .*shop: nothing to do/s)

  t.comment('revocation, also of an open connection')
  const shared = `${CI} -o ControlPath=~/open orlop-${deploy}`
  await sh(`${shared} -MNf > /dev/null 2>&1`)
  await ann.write({ 'cluster/deploy_keys/shop': '' })
  t.match(await ann.said('apply', '--yes'), '- deploy key github for shop')
  t.match(await sh(`${shared} web=2`), /^[1-9]/)
  t.match(await sh(`${shared} -O exit`), /^0 /)
  t.match(await sh(`${CI} orlop-${deploy} web=2`), /^255 .*Permission denied/)
  t.equal(await running(), 'TAG=1')
  t.equal(await ann.ssh(deploy, 'id -un'), 'deploy')

  t.comment('staging as a second app, with a proxy of its own')
  await ann.write({
    'compose.yaml': proxied(`${registry}/shop:1`),
    'staging.env': 'HOST=staging.shop.test\n',
  })
  const staged = await sh('orlop deploy -p shop-staging --env-file staging.env --yes --tag web=sha-4f2a')
  t.match(staged, /^0 .*plain HTTP.*shop-staging runs revision 1\n/s)
  t.equal(await ann.ssh(core, 'curl -s -H "Host: staging.shop.test" 127.0.0.1'), 'sha-4f2a')
  t.match(await sh('orlop undeploy shop-staging --delete-data --yes'), /^0 /)
  t.equal(await running(), 'TAG=1')
})
