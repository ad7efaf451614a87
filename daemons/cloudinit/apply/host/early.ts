import { writeFile } from 'node:fs/promises'
import { describeFailure } from '#lib/errors.ts'
import { type Concerns, fstabUnits, modulesIn } from '../early.ts'
import { lstatIfThere } from './files.ts'
import { complaint, locate, readText, type Target } from './machine.ts'

/** `Stage` says when a plan is applied: before the network, when it is up, or by hand. */
export type Stage = 'local' | 'network' | undefined

const UDEV_SECONDS = 30
/** These start before coreos-cloudinit.service, so waiting for their restart cannot deadlock. */
const EARLY = ['systemd-journald.service', 'systemd-udevd.service', 'systemd-timesyncd.service']
/** orlop-health.service fails the boot if it finds one of these restarting. */
const CHECKED = ['systemd-networkd.service', 'ssh.service', 'containerd.service']
/** Only a boot restarts these: by hand it would end the containers of a running machine. */
const CONTAINERS = ['containerd.service', 'docker.service']
const HOSTNAME = /^[A-Za-z0-9][A-Za-z0-9.-]{0,63}$/

/**
 * `Early` repeats the early parts of a boot for files that were written after them. It runs the programs and not their
 * units where it can, as that waits for no other job. A failure is a warning, as it is at later boots.
 */
export class Early {
  readonly #target: Target
  readonly #stage: Stage

  constructor(target: Target, stage: Stage) {
    this.#target = target
    this.#stage = stage
  }

  /** Acts in the order of a boot. systemd must have been reloaded. */
  async run(concerns: Concerns): Promise<void> {
    if (concerns.hostname) await this.#hostname()
    await this.#restart(concerns.services.filter(unit => EARLY.includes(unit)))
    for (const file of concerns.modprobe) await this.#reloadModules(file)
    if (concerns.modules.length > 0)
      await this.#run('/usr/lib/systemd/systemd-modules-load', concerns.modules)
    // All files, because a later one overrides an earlier one, and a new module brings settings of its own.
    if (concerns.sysctl || concerns.modules.length > 0) await this.#run('/usr/lib/systemd/systemd-sysctl', [])
    if (concerns.sysusers) await this.#run('systemd-sysusers', [])
    if (concerns.udev !== undefined) await this.#udev(concerns.udev)
    if (concerns.fstab) await this.#fstab()
    if (concerns.tmpfiles.length > 0) {
      const boot = this.#stage === undefined ? [] : ['--boot']
      await this.#run('systemd-tmpfiles', ['--create', ...boot, '--', ...concerns.tmpfiles])
    }
    const late = concerns.services.filter(unit => !EARLY.includes(unit))
    await this.#restart(late.filter(unit => this.#stage !== undefined || !CONTAINERS.includes(unit)))
    if (concerns.network && (await this.#running(['systemd-networkd.service'])).length > 0)
      await this.#run('networkctl', ['reload'])
  }

  async #hostname(): Promise<void> {
    const lines = (await readText(locate(this.#target, '/etc/hostname')))?.split('\n') ?? []
    const name = lines.map(line => line.trim()).find(line => line !== '' && !line.startsWith('#'))
    if (name === undefined) return
    if (HOSTNAME.test(name)) await writeFile(locate(this.#target, '/proc/sys/kernel/hostname'), name)
    else this.#warn('/etc/hostname: invalid host name is ignored; use at most 64 letters, digits, - and .')
  }

  /** A module takes its options when it is loaded. One that drives a device stays: the root may be behind it. */
  async #reloadModules(file: string): Promise<void> {
    const has = async (path: string) => (await lstatIfThere(locate(this.#target, path))) !== undefined
    for (const { name, isWanted } of modulesIn((await readText(locate(this.#target, file))) ?? '')) {
      if (!(await has(`/sys/module/${name}/initstate`))) continue
      const mayGo = this.#stage === 'local' && !(await has(`/sys/module/${name}/drivers`))
      if (!mayGo || (await this.#target.run('rmmod', [name])).status !== 0)
        this.#warn(`${file}: module ${name} is loaded already; its setting takes effect at the next boot`)
      else if (isWanted) await this.#run('modprobe', [name])
    }
  }

  async #udev(scope: 'all' | 'net'): Promise<void> {
    await this.#run('udevadm', ['control', '--reload'])
    await this.#run('udevadm', [
      'trigger',
      '--action=add',
      ...(scope === 'net' ? ['--subsystem-match=net'] : []),
    ])
    await this.#run('udevadm', ['settle', `--timeout=${UDEV_SECONDS}`])
  }

  /** Starts the units one by one, and not local-fs.target, whose failure would start emergency mode. */
  async #fstab(): Promise<void> {
    const { local, remote } = fstabUnits((await readText(locate(this.#target, '/etc/fstab'))) ?? '')
    if (local.length > 0) await this.#run('systemctl', ['start', '--', ...local])
    if (remote.length > 0) await this.#run('systemctl', ['--no-block', 'start', '--', ...remote])
  }

  async #restart(units: readonly string[]): Promise<void> {
    const running = await this.#running(units)
    if (running.length === 0) return
    if (this.#stage === 'network' && running.some(unit => CHECKED.includes(unit))) {
      const jobs = await this.#target.run('systemctl', ['list-jobs', '--no-legend', 'orlop-health.service'])
      if (jobs.stdout.includes('orlop-health'))
        await this.#run('systemctl', ['start', 'orlop-health.service'])
    }
    // Docker may be ordered after either stage, and the other late services are after the local one.
    const mayWait = (unit: string) =>
      EARLY.includes(unit) || (this.#stage !== 'local' && !CONTAINERS.includes(unit))
    const [now, later] = [running.filter(mayWait), running.filter(unit => !mayWait(unit))]
    if (now.length > 0) await this.#run('systemctl', ['restart', ...now])
    if (later.length > 0) await this.#run('systemctl', ['--no-block', 'restart', ...later])
  }

  /** A unit that is still starting may have read its files, and try-restart would skip it. */
  async #running(units: readonly string[]): Promise<string[]> {
    if (units.length === 0) return []
    const states = (await this.#target.run('systemctl', ['is-active', ...units])).stdout.split('\n')
    return units.filter((_, index) => /^(active|activating|reloading)$/.test(states[index] ?? ''))
  }

  async #run(program: string, words: readonly string[]): Promise<void> {
    const reason = await this.#target.run(program, words).then(
      ran => (ran.status === 0 ? undefined : complaint(ran)),
      (error: unknown) => describeFailure(error) ?? String(error),
    )
    if (reason !== undefined) this.#warn(`${[program, ...words].join(' ')}: ${reason}`)
  }

  #warn(line: string): void {
    const { warn = this.#target.log } = this.#target
    warn(line)
  }
}
