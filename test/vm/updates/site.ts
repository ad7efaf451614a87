import { cp, readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import type { Arch } from '#lib/architecture.ts'
import { FILES } from '../../../build/vm/machine/arguments.ts'
import { Transcript } from '../../../build/vm/machine/transcript.ts'
import { patience } from '../../lib/pace.ts'
import type { Lab } from '../apps/lab.ts'
import { useDockerOf } from '../apps/laptop.ts'
import { PublicCluster } from '../apps/public.ts'
import { ROOT, testImage } from '../lib/image.ts'
import { Releases } from '../lib/releases.ts'

export const HELLO = 'http://hello.test/'
export const READER = 'https://reader.test'
export const READER_TOKEN = 'only-for-the-test'
/** One machine's turn: its drain, its restart, perhaps a fall back, and the return of its apps. */
const TURN_MS_MAX = 30 * 60_000
/** A look costs an emulated machine several seconds of its only processor. */
const LOOK_MS = 20_000

/** `MachineState` is what a test wants to know of a machine between two restarts. */
export interface MachineState {
  version: string
  /** How often it has started. */
  boots: number
  isConfirmed: boolean
  /** locksmithd has a record of the lock. */
  mayHoldLock: boolean
  isUpdateWaiting: boolean
}

/** `Site` is a cluster with apps, and the mirror from which it updates. */
export class Site {
  readonly cluster: PublicCluster
  readonly lab: Lab
  readonly releases: Releases
  readonly #arch: Arch | undefined

  private constructor(cluster: PublicCluster, releases: Releases, arch: Arch | undefined) {
    this.cluster = cluster
    this.lab = cluster.lab
    this.releases = arch === undefined ? releases : releases.of(arch)
    this.#arch = arch
  }

  /** Boots nothing yet, so that releases can be built while the processors are free. */
  static async open(machines: readonly string[], arch?: Arch): Promise<Site> {
    const cluster = await PublicCluster.open()
    cluster.alive = machines
    return new Site(cluster, await Releases.open(join(cluster.lab.orlop.home, 'releases')), arch)
  }

  /** Publishes this checkout as a release with the extension ingress. `words` join its kernel command line. */
  async offer(version: string, words: readonly string[] = []): Promise<void> {
    await this.releases.offerWith(version, ['ingress'], words)
  }

  /** Boots the image of this checkout, and installs the extension. */
  async boot(): Promise<void> {
    await this.cluster.boot((await testImage({ quick: true, arch: this.#arch })).images.raw)
    await this.lab.installIngress(this.cluster.alive)
  }

  /** Deploys an app of one instance without data. */
  async deployHello(): Promise<string> {
    const command = `sh -c 'echo hello > /tmp/index.html; exec httpd -f -h /tmp'`
    await this.lab.write({
      'hello/compose.yaml': `services:\n  web:\n    image: busybox\n    init: true\n    command: ${command}\n`,
    })
    return await this.lab.said('deploy', '--yes', 'hello/compose.yaml', '--route', `${HELLO}=web:80`)
  }

  /** Deploys test/demo/reader behind HTTPS, and gives its administrator a token. The first machine builds its image. */
  async deployReader(home: string, acme: string): Promise<string> {
    const { lab, cluster } = this
    await cp(join(ROOT, 'test/demo/reader'), join(lab.folder, 'reader'), { recursive: true })
    const admin = '{CREATE_ADMIN: 1, ADMIN_USERNAME: admin, ADMIN_PASSWORD: only-for-the-test}'
    await lab.write({ 'reader/admin.yaml': `services: {app: {environment: ${admin}}}\n` })
    await useDockerOf(lab, cluster.alive[0]!, 'nginx')
    const flags = ['--route', 'reader.test=front', '--home', home, '--acme', acme]
    const said = await lab.said('deploy', '--yes', 'reader/compose.yaml', 'reader/admin.yaml', ...flags)
    await this.sql(
      `insert into api_keys (user_id, token, description) select id, '${READER_TOKEN}', 'test' from users`,
    )
    return said
  }

  sql(text: string): Promise<string> {
    return this.lab.said('exec', 'reader', 'db', 'psql', '-U', 'postgres', '-Atc', text)
  }

  /** Has a machine install a version. Its locksmithd then does the rest. */
  async install(machine: string, version: string): Promise<void> {
    const said = await this.lab.script(machine, this.releases.installScript(version))
    if (!said.includes('NEED_REBOOT')) throw new Error(`${machine} has not installed ${version}: ${said}`)
    this.note(`${machine} has installed ${version}`)
  }

  /** Takes or frees the reboot lock for a holder `test`. An overloaded emulated machine may time out. */
  async setLock(command: 'lock' | 'unlock'): Promise<void> {
    await this.until(`locksmithctl ${command}`, async () => {
      const script = `locksmithctl ${command} test; locksmithctl status`
      const said = await this.lab.script(this.cluster.alive[0]!, script)
      this.note(`${script}\n${said}`)
      return /^Max: /m.test(said) && /^test\b/m.test(said) === (command === 'lock')
    })
  }

  /** Returns undefined while the machine does not answer. */
  async stateOf(machine: string): Promise<MachineState | undefined> {
    const files = '/run/orlop/boot-complete /var/lib/locksmith/holding.json /run/update_engine/need-reboot'
    const script = `. /etc/os-release; echo state $VERSION_ID $(journalctl --list-boots --quiet | wc -l) $(for f in ${files}; do test -e $f; echo $?; done)`
    const [, version, boots, ...lacks] =
      /^state (\S+) (\d+) (\d) (\d) (\d)$/m.exec(await this.lab.script(machine, script)) ?? []
    if (version === undefined) return undefined
    const [isConfirmed = false, mayHoldLock = false, isUpdateWaiting = false] = lacks.map(
      status => status === '0',
    )
    return { version, boots: Number(boots), isConfirmed, mayHoldLock, isUpdateWaiting }
  }

  /** Waits until a machine has started so often, its boot is good, and it has given the lock back. */
  async untilBack(machine: string, boots: number): Promise<MachineState> {
    let state: MachineState | undefined
    await this.until(`boot ${boots} of ${machine}`, async () => {
      // Each login would take seconds of the processor from a boot that has a deadline.
      if (await this.#isBooting(machine)) return false
      state = await this.stateOf(machine)
      return state !== undefined && state.boots >= boots && state.isConfirmed && !state.mayHoldLock
    })
    this.note(`${machine} is back: ${JSON.stringify(state)}`)
    return state!
  }

  async #isBooting(machine: string): Promise<boolean> {
    const transcript = new Transcript()
    transcript.append(await readFile(join(this.lab.orlop.home, 'machines', machine, FILES.consoleLog)))
    const boot = transcript.boots.at(-1)
    return boot !== undefined && boot.version === undefined
  }

  /** Waits for something that may take a machine's whole turn. */
  async until(what: string, holds: () => Promise<boolean>, lookMs = LOOK_MS): Promise<void> {
    for (const endAt = performance.now() + patience(TURN_MS_MAX); !(await holds()); await pause(lookMs))
      if (performance.now() > endAt) throw new Error(`${what}: not in time`)
  }

  /** Returns the lines of some units in all boots of a machine, and shows them in the test's log. */
  async journal(machine: string, ...units: string[]): Promise<string> {
    const matches = units.map(unit => `--unit=${unit}`).join(' ')
    const text = await this.lab.script(
      machine,
      `journalctl --utc --output=short-iso --no-hostname --quiet ${matches}`,
    )
    this.note(`journal of ${machine}:\n${text}`)
    return text
  }

  note(text: string): void {
    process.stderr.write(`${new Date().toISOString()} ${text}\n`)
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.releases.close()
    await this.cluster[Symbol.asyncDispose]()
  }
}
