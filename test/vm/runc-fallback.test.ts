// Containers and their volumes pass between the runc of release 9600a615 and that of Debian's testing, in both directions.

import { execFile } from 'node:child_process'
import { join } from 'node:path'
import { promisify } from 'node:util'
import t from 'tap'
import { readLock } from '../../build/deb/host/repository.ts'
import { layReleased, releasedIsMissing } from '../lib/released.ts'
import { FILE_TIMEOUT_MS, machineFolder, startMachine } from './lib/guest.ts'
import { openLaboratory, ROOT } from './lib/image.ts'
import { Releases } from './lib/releases.ts'
import { asRoot, BOOT_MS, once, reboot } from './lib/shell.ts'

const HEALTHY = once('test -e /run/orlop/boot-complete')
const RUNC = `runc --version | sed -n 's/^runc version \\([0-9.]*\\).*/\\1/p'`
const PORTS = { old: 8081, new: 8082 }
type Name = keyof typeof PORTS

/** The server counts its starts in its volume. Its limits and its user are what runc has to set up. */
const create = (name: Name) => `docker volume create ${name} > /dev/null
  docker run -q --rm -v ${name}:/data busybox chown 1000 /data
  docker create -q --name ${name}-stopped -t -v ${name}:/data:ro busybox cat /data/starts > /dev/null
  docker run -q -d --name ${name} --restart=always --stop-timeout 1 -p ${PORTS[name]}:8000 -v ${name}:/data \\
    --user 1000 --read-only --tmpfs /tmp --init --memory 32m --pids-limit 50 --cpu-shares 512 \\
    busybox sh -c 'printf x >> /data/starts; exec httpd -f -p 8000 -h /data'`

t.setTimeout(2 * FILE_TIMEOUT_MS)
t.test('an update from 9600a615, and a fall-back to it', { skip: releasedIsMissing }, async t => {
  const work = await machineFolder(t)
  const keys = join(work, 'keys')
  const old = await layReleased(join(work, 'old'), '9600a615')
  const { stdout } = await promisify(execFile)(
    process.execPath,
    [join(old, 'build/cli/main.ts'), 'build', '--quick', '--json'],
    { env: { ...process.env, ORLOP_KEYS: keys, ORLOP_OUT: join(work, 'out') } },
  )
  const disk = { base: JSON.parse(stdout).images.raw, format: 'raw' }
  const machine = await startMachine(t, await openLaboratory(), { disk })
  const releases = await Releases.open(join(work, 'releases'), keys)
  t.teardown(() => releases.close())
  await Promise.all([machine.waitBoot({ timeoutMs: BOOT_MS }), releases.offer('86.0.0')])
  const run = (script: string) => asRoot(machine, script)
  const locked = (await readLock(ROOT)).packages.find(({ name }) => name === 'runc')!
  const [oldRunc, newRunc] = ['1.1.15', /^[\d.]+/.exec(locked.version)![0]]
  t.not(newRunc, oldRunc)

  const ids: Partial<Record<Name, string>> = {}
  const check = async (name: Name, starts: string) => {
    const served = await run(once(`curl -fsS -m 5 http://127.0.0.1:${PORTS[name]}/starts`))
    const [id, inside, stopped] = [
      await run(`docker inspect -f '{{.Id}}' ${name}`),
      await run(
        `docker exec ${name} sh -c 'id -u; cd /sys/fs/cgroup; cat memory.max pids.max /proc/1/attr/current'`,
      ),
      await run(`docker start -a ${name}-stopped`),
    ]
    t.strictSame(
      { served, id, inside, stopped },
      {
        served: starts,
        id: ids[name],
        inside: '1000\n33554432\n50\ndocker-default (enforce)',
        stopped: starts,
      },
      `the containers of the ${name} runc, at start ${starts.length}`,
    )
    t.comment(
      `512 CPU shares are a weight of ${await run(`docker exec ${name} cat /sys/fs/cgroup/cpu.weight`)}`,
    )
  }

  t.equal(await run(RUNC), oldRunc, `9600a615 has runc ${oldRunc}`)
  ids.old = await run(create('old'))
  await check('old', 'x')

  await run(HEALTHY)
  await releases.update(machine)
  await reboot(machine)
  t.equal(await run(RUNC), newRunc, `the update has runc ${newRunc}`)
  await check('old', 'xx')
  ids.new = await run(create('new'))
  await check('new', 'x')

  await reboot(machine, `${HEALTHY}; slotctl set-active a && systemctl reboot`)
  t.equal(await run(RUNC), oldRunc, `the fall-back has runc ${oldRunc}`)
  await check('old', 'xxx')
  await check('new', 'xx')
  t.equal(await run('systemctl is-system-running --wait'), 'running')
})
