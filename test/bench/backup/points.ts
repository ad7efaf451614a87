import { UserError } from '#lib/errors.ts'
import type { Progress } from '#lib/progress.ts'
import { type Lab, MACHINES } from '../../vm/apps/lab.ts'
import { PublicCluster } from '../../vm/apps/public.ts'
import { backUp, installBackup, untilBackups } from '../../vm/backups/steps.ts'
import { testImage } from '../../vm/lib/image.ts'
import { paragraphs, type Target, table } from '../tables.ts'
import { median } from '../timing.ts'

const SIZES_MB = [60, 600]
const ROUNDS = 3
const ROW_BYTES = 2_000
const CPU_RATIO_MAX = 1.3
/** A pause that grew with the data would be ten times as long. */
const PAUSE_GROWTH_MAX = 1.5
const PLAIN_PORT = 8000
/** Twenty times a second it commits the time, each with an fsync. */
const BEAT = `mkfifo /tmp/never; exec 3<> /tmp/never
{ echo 'pragma journal_mode=wal; create table if not exists beats (at);'
  while :; do echo "insert into beats values (unixepoch('subsec'));"; read -t 0.05 <&3; done; } | sqlite3 /data/beats`
const SERVICE = { image: 'sqlite', init: true, command: ['sh', '-c', BEAT], volumes: ['db:/data'] }
/** It prints the seconds of restic's slices, of appd, and since the boot. */
const SECONDS = `cd /sys/fs/cgroup
cpu() { cat "$@" 2> /dev/null | awk '/^usage_usec/ { sum += $2 } END { print sum / 1e6 }'; }
echo $(cpu $SLICE/cpu.stat) $(cpu system.slice/appd.service/cpu.stat) $(cut -d' ' -f1 /proc/uptime)`

/** `Spent` holds the seconds of one machine in one turn. */
interface Spent {
  slice: number
  appd: number
  wall: number
}

interface Turn {
  /** Of the home and of the backup machine. */
  spent: Spent[]
  pauseMs: number
  elections: number
}

/** `roundOf` charges a backup with what appd spends beyond its ordinary work, which the plain turn shows. */
function roundOf(point: Turn, plain: Turn) {
  const ofPoint = point.spent.map(({ slice, appd, wall }, at) => {
    const idle = plain.spent[at]!
    return slice + Math.max(0, appd - (idle.appd / idle.wall) * wall)
  })
  const sum = (parts: number[]): number => parts.reduce((a, b) => a + b)
  return {
    point: { ...point, cpuSeconds: sum(ofPoint) },
    plain: { ...plain, cpuSeconds: sum(plain.spent.map(({ slice }) => slice)) },
  }
}

/** `measurePoints` backs up a database on the machine of etcd's leader, by `fleetctl backup` and by plain restic in turn. */
export async function measurePoints(progress: Progress) {
  let task = progress.begin('Starting three machines')
  await using cluster = await PublicCluster.open()
  const { lab } = cluster
  await cluster.boot((await testImage({ quick: true })).images.raw)
  await installBackup(lab, MACHINES)
  const bench = await Bench.open(lab)
  const termBefore = (await raftOf(lab)).term
  const elections = { points: 0, plain: 0 }
  const results = []
  for (const megabytes of SIZES_MB) {
    task.end()
    task = progress.begin(`Backing up ${megabytes} MB`)
    await bench.growTo(megabytes)
    const rounds = []
    // The first round stores all that is new.
    for (let round = 0; round <= ROUNDS; round++) {
      await bench.scatter()
      const turns = roundOf(await bench.point(), await bench.plain())
      elections.points += turns.point.elections
      elections.plain += turns.plain.elections
      if (round > 0) rounds.push(turns)
    }
    results.push({ megabytes, points: rounds.map(one => one.point), plain: rounds.map(one => one.plain) })
  }
  task.end()
  const between = (await raftOf(lab)).term - termBefore - elections.points - elections.plain
  const of = (turns: (Turn & { cpuSeconds: number })[], field: 'cpuSeconds' | 'pauseMs'): number =>
    median(turns.map(turn => turn[field]))
  const ratios = results.map(({ points, plain }) =>
    median(points.map((turn, at) => turn.cpuSeconds / plain[at]!.cpuSeconds)),
  )
  const rows = results.map(({ megabytes, points, plain }, at) => [
    `${megabytes} MB`,
    ...[points, plain].map(turns => of(turns, 'cpuSeconds').toFixed(1)),
    ratios[at]!.toFixed(2),
    ...[points, plain].map(turns => Math.round(of(turns, 'pauseMs'))),
  ])
  const headings = [
    'data',
    'processor seconds of a backup',
    'of plain restic',
    'ratio',
    "a writer's longest pause, ms",
    'under plain restic',
  ]
  const goals: Target[] = [
    ['processor time against plain restic', ratios.at(-1), '≤', CPU_RATIO_MAX],
    [
      'the pause with ten times the data',
      of(results[1]!.points, 'pauseMs') / of(results[0]!.points, 'pauseMs'),
      '≤',
      PAUSE_GROWTH_MAX,
    ],
    ['elections of etcd during backups', elections.points, '≤', 0],
  ]
  return {
    text: paragraphs(
      table(headings, rows),
      `Elections of etcd: ${elections.points} during backups, ${elections.plain} during plain restic, ${between} in between.`,
    ),
    goals,
    results,
  }
}

async function raftOf(lab: Lab): Promise<{ term: number; leader: string; ids: Map<string, string> }> {
  const ask = 'curl -s -d {} 127.0.0.1:2379/v3/maintenance/status'
  const answers = await Promise.all(MACHINES.map(async name => JSON.parse(await lab.script(name, ask))))
  const leader = MACHINES[answers.findIndex(({ header, leader }) => header.member_id === leader)]
  if (leader === undefined) throw new UserError('etcd has no leader')
  const ids = new Map(MACHINES.map((name, at) => [name, BigInt(answers[at].header.member_id).toString(16)]))
  return { term: Math.max(...answers.map(({ raftTerm }) => Number(raftTerm))), leader, ids }
}

class Bench {
  readonly #lab: Lab
  readonly #home: string
  readonly #keeper: string

  private constructor(lab: Lab, home: string, keeper: string) {
    this.#lab = lab
    this.#home = home
    this.#keeper = keeper
  }

  static async open(lab: Lab): Promise<Bench> {
    const { leader } = await raftOf(lab)
    await lab.write({
      'shop/compose.yaml': JSON.stringify({ services: { db: SERVICE }, volumes: { db: {} } }),
    })
    await lab.said('backups', '--every', 'off')
    await lab.said('deploy', '--yes', '--home', leader, 'shop/compose.yaml')
    await backUp(lab, 'shop')
    const bench = new Bench(
      lab,
      leader,
      (await untilBackups(lab, 'shop', 'its test', ({ test }) => test)).on!.name,
    )
    await lab.script(
      bench.#keeper,
      `systemd-run --slice=plain.slice restic-rest-server --no-auth --path /var/plain --listen :${PLAIN_PORT}`,
    )
    // A task is charged for the interrupts that come while it runs, so both sides must yield equally often.
    const weight = '$(systemctl show --value -p CPUWeight backup.slice)'
    for (const name of [leader, bench.#keeper])
      await lab.script(name, `systemctl set-property --runtime plain.slice CPUWeight=${weight}`)
    await bench.#sql('rows', 'create table rows (id integer primary key, count, pad);')
    await bench.#restic('init')
    return bench
  }

  async growTo(megabytes: number): Promise<void> {
    const ids = `with recursive n(id) as (select 1 union all select id + 1 from n where id < ${(megabytes * 1e6) / 2048})`
    await this.#sql(
      'rows',
      `insert or ignore into rows ${ids} select id, 0, hex(randomblob(100)) || printf('%.${ROW_BYTES - 200}c', 'x') from n;`,
    )
  }

  /** Changes a page in every chunk of restic's, as a database under load does. */
  async scatter(): Promise<void> {
    await this.#sql('rows', 'update rows set count = count + 1 where id % 200 = 0;')
  }

  point(): Promise<Turn> {
    return this.#measure('backup.slice', () => backUp(this.#lab, 'shop'))
  }

  plain(): Promise<Turn> {
    return this.#measure('plain.slice', () => this.#restic('backup /var/lib/docker/volumes/shop_db/_data'))
  }

  async #measure(slice: string, work: () => Promise<unknown>): Promise<Turn> {
    const read = async (name: string): Promise<number[]> =>
      (await this.#lab.script(name, `SLICE=${slice}; ${SECONDS}`)).split(' ').map(Number)
    const readBoth = (): Promise<number[][]> => Promise.all([this.#home, this.#keeper].map(read))
    const term = await this.#lead()
    const first = await this.#sql('beats', 'select max(rowid) from beats;')
    const before = await readBoth()
    await work()
    const spent = (await readBoth()).map((after, machine): Spent => {
      const since = (at: number): number => after[at]! - before[machine]![at]!
      return { slice: since(0), appd: since(1), wall: since(2) }
    })
    const gaps = `select at - lag(at) over (order by rowid) as gap from beats where rowid > ${Number(first)}`
    const pauseMs = 1000 * Number(await this.#sql('beats', `select max(gap) from (${gaps});`))
    return { spent, pauseMs, elections: (await raftOf(this.#lab)).term - term }
  }

  /** `#lead` makes the home etcd's leader again if it has lost an election, and returns the term. */
  async #lead(): Promise<number> {
    const { term, leader, ids } = await raftOf(this.#lab)
    if (leader === this.#home) return term
    const said = await this.#lab.script(leader, `etcdctl move-leader ${ids.get(this.#home)}`)
    const now = await raftOf(this.#lab)
    if (now.leader !== this.#home) throw new UserError(`${this.#home} does not become etcd's leader: ${said}`)
    return now.term
  }

  async #restic(words: string): Promise<void> {
    const url = `rest:http://172.17.8.10${this.#keeper.at(-1)}:${PLAIN_PORT}/`
    const unit =
      'systemd-run --quiet --wait --pipe --slice=plain.slice -E RESTIC_PASSWORD=x -E GOMAXPROCS=2 -E HOME=/root'
    const said = await this.#lab.script(this.#home, `${unit} restic --quiet -r ${url} ${words} && echo done`)
    if (!said.endsWith('done\n')) throw new UserError(`plain restic: ${said}`)
  }

  #sql(file: string, text: string): Promise<string> {
    return this.#lab.said('exec', 'shop', 'db', 'sqlite3', `/data/${file}`, text)
  }
}
