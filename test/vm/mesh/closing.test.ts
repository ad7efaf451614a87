// An open cluster that release 6acda97 has made on this host is updated and closed, while a client writes to it.

import { execFile } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import { promisify } from 'node:util'
import t from 'tap'
import { layReleased, releasedIsMissing } from '../../lib/released.ts'
import { Releases } from '../lib/releases.ts'
import { get, lookUp, WEB_FILES, web } from './containers.ts'
import { addressOf, Lab, nameOf } from './lab.ts'

const ALL = [1, 2, 3]
const NEW = '0.2.0'
const WHOLE = 'etcdctl cluster-health | grep -c "^member .* is healthy"'
const WRITE_PAUSE_MS = 500

t.setTimeout(0)
t.test(
  'an open cluster of 6acda97 is updated and closed under writes',
  { skip: releasedIsMissing },
  async t => {
    const lab = await Lab.open(t)
    const { home } = lab.orlop
    const old = await layReleased(join(home, 'old'), '6acda97')
    const env = { ...process.env, ORLOP_HOME: home, ORLOP_OUT: join(home, 'out') }
    await promisify(execFile)(process.execPath, [join(old, 'build/cli/main.ts'), 'up'], { env })
    const releases = await Releases.open(join(home, 'releases'))
    t.teardown(() => releases.close())
    await releases.offer(NEW)
    t.equal(await lab.asked(1, 'command -v meshctl'), '', 'this is the old release')

    const writer = write(lab)
    t.teardown(() => writer.stop())
    await update(lab, releases)
    t.comment(`updated: ${writer.progress()}`)
    t.equal(
      await lab.asked(1, 'systemctl is-active mesh; nft list tables | grep mesh'),
      'inactive',
      'still open',
    )

    const term = "curl -sI localhost:2379/v2/keys/ | grep -i '^x-raft-term'"
    const before = { term: await lab.said(1, term), failed: writer.failed.length }
    const sample = await readFile(join(old, 'image/examples/user-data'), 'utf8')
    await close(t, lab, sample)
    t.comment(`closed: ${writer.progress()}`)
    t.equal(writer.failed.length, before.failed, 'no write failed while it was closed')
    t.equal(await lab.said(1, term), before.term, 'and the leader stayed')

    await writer.stop()
    for (const machine of ALL) {
      const stored = JSON.parse(await lab.said(machine, "curl -sS 'localhost:2379/v2/keys/w?quorum=true'"))
      const values = new Set(stored.node.nodes.map(({ value }) => Number(value)))
      const lost = writer.written.filter(number => !values.has(number))
      t.strictSame(lost, [], `${nameOf(machine)} has all ${writer.written.length} acknowledged writes`)
    }
    await useAfterwards(t, lab)
  },
)

/** Each machine installs the release, and they restart one after the other. */
async function update(lab, releases) {
  const install = `echo 'MIRROR=${releases.mirror}\nREBOOT_STRATEGY=off' > /etc/coreos/update.conf
    update_engine_client -update`
  await Promise.all(ALL.map(machine => lab.orlop.said(nameOf(machine), `sudo bash -c "${install}"`)))
  for (const machine of ALL) {
    await lab.reboot(machine)
    await lab.until(machine, `. /etc/os-release; echo $VERSION_ID; ${WHOLE}`, `${NEW}\n3`)
  }
}

/** The steps of docs/mesh.md. */
async function close(t, lab, sample) {
  const section = `coreos:\n  mesh:\n    secret: "${randomBytes(32).toString('hex')}"\n    guard: later\n`
  const token = await lab.said(
    1,
    "systemctl show -P Environment etcd | grep -o 'ETCD_DISCOVERY=[^ ]*' | cut -d= -f2",
  )
  const userData = sample.replace('https://discovery.etcd.io/<token>', token).replace('coreos:\n', section)
  const apply = `umask 077; echo ${Buffer.from(userData).toString('base64')} | base64 -d > /root/user-data; coreos-cloudinit --from-file /root/user-data`
  for (const machine of [1, 2]) t.comment(await lab.said(machine, apply))
  await lab.untilMeshed([1, 2])
  const refusal = await lab.asked(1, 'meshctl close; echo status $?')
  t.match(refusal, /172\.17\.8\.103[\s\S]*status 1$/, refusal)
  await lab.said(3, apply)
  await lab.untilMeshed(ALL)
  t.comment(await lab.said(1, 'meshctl status; meshctl close'))
  for (const machine of ALL) t.match(await lab.said(machine, 'meshctl status'), /^closed/)
}

/** The firmware still hands the machine its old user-data, which has no secret. */
async function useAfterwards(t, lab) {
  await lab.reboot(2)
  await lab.until(2, WHOLE, '3')
  await lab.untilMeshed(ALL)
  t.match(await lab.said(2, 'meshctl status'), /^closed/, 'a restart with the old user-data opens nothing')
  const address = await lab.said(2, `${WEB_FILES}\n${web('web')}`)
  await lab.until(1, lookUp('web'), address)
  t.equal(await lab.said(1, get('web', 60)), addressOf(1), 'containers have addresses and names')
}

/** Writes numbers through each machine in turn, which asks the next one. */
function write({ orlop, laboratory }) {
  // With connections of its own, it goes on while the test waits for a command.
  const lab = new Lab(orlop, laboratory)
  const [written, failed] = [[], []]
  let isStopped = false
  const writing = (async () => {
    for (let number = 0; !isStopped; number++) {
      const [from, to] = [(number % 3) + 1, ((number + 1) % 3) + 1]
      const put = `curl -s -m 60 -o /dev/null -w %{http_code} -X PUT ${addressOf(to)}:2379/v2/keys/w/${number} -d value=${number}`
      const status = await lab.asked(from, put).catch(() => 'no machine')
      ;(status === '201' ? written : failed).push(number)
      await pause(WRITE_PAUSE_MS)
    }
  })()
  return {
    written,
    failed,
    progress: () => `${written.length} writes acknowledged, ${failed.length} not`,
    stop() {
      isStopped = true
      return writing.then(() => lab.close())
    },
  }
}
