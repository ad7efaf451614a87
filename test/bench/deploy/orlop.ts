import { MACHINES } from '../../vm/apps/lab.ts'
import type { PublicCluster } from '../../vm/apps/public.ts'
import { APP, type Side } from './side.ts'
import { marksIn, type Stage, stagesOf } from './stages.ts'

const ENGINE_LEASE = '/_coreos.com/fleet/lease/engine-leader'
const ROLLOUT_LEASE = '/_orlop/lease/rollout'

/** `Orlops` is Orlop's side. */
export class Orlops implements Side {
  readonly name = 'Orlop'
  readonly port = 8000
  readonly #cluster: PublicCluster

  constructor(cluster: PublicCluster) {
    this.#cluster = cluster
  }

  async deploy(): Promise<void> {
    await this.#cluster.lab.said('deploy', '--yes', '-p', APP)
  }

  async rollback(): Promise<void> {
    await this.#cluster.lab.said('rollback', '--yes', APP)
  }

  async remove(): Promise<void> {
    await this.#cluster.lab.said('undeploy', '--yes', APP)
  }

  /** etcd, fleet and the roll-outs each have a leader. The worst case is that one machine is all three. */
  async leader(): Promise<string> {
    const { orlop } = this.#cluster.lab
    const lease = await orlop.said(MACHINES[0]!, `etcdctl get ${ENGINE_LEASE}`)
    const id = /"MachineID":"(\w+)"/.exec(lease)![1]!
    const ids = await Promise.all(MACHINES.map(name => orlop.said(name, 'cat /etc/machine-id')))
    const name = MACHINES[ids.findIndex(text => text.includes(id))]!
    await orlop.said(name, `etcdctl set --ttl 30 ${ROLLOUT_LEASE} ${id}`)
    // An election may come between the listing and the move.
    await orlop.until(`${name} as etcd's leader`, async () => {
      const members = await orlop.said(name, 'etcdctl member list')
      if (new RegExp(`name=${id} .* isLeader=true`).test(members)) return true
      const member = new RegExp(`(\\w+): name=${id} `).exec(members)![1]
      const url = /clientURLs=(\S+) isLeader=true/.exec(members)?.[1]
      if (url)
        await orlop.said(name, `ETCDCTL_API=3 etcdctl --endpoints ${url} move-leader ${member} || true`)
      return false
    })
    return name
  }

  async untilWhole(): Promise<void> {
    await this.#cluster.lab.untilListed()
  }

  async stages(beganAt: number, endedAt: number, servedAt: ReadonlyMap<string, number>): Promise<Stage[]> {
    const { lab } = this.#cluster
    const marks = []
    for (const machine of MACHINES) {
      const aheadMs = await this.#aheadMs(machine)
      const [since, until] = [beganAt, endedAt].map(ms => Math.ceil((ms + aheadMs) / 1000))
      const text = await lab.script(
        machine,
        `journalctl -o short-unix --since @${since! - 1} --until @${until} _PID=1
docker events --since ${since! - 1} --until ${until} -f type=container --format '{{.TimeNano}} {{.Action}} {{.Actor.ID}} {{.Actor.Attributes.name}}'`,
      )
      marks.push(...marksIn(text, aheadMs))
    }
    return stagesOf(beganAt, endedAt, marks, servedAt)
  }

  /** A guest's clock is set to the second only. The line that arrives soonest after it was printed gives the difference. */
  async #aheadMs(machine: string): Promise<number> {
    const script = 'for i in 1 2 3 4 5 6 7 8; do sleep 0.1; echo $EPOCHREALTIME; done'
    const terminal = this.#cluster.lab.orlop.open('ssh', machine, '--', script)
    let aheadMs = Number.NEGATIVE_INFINITY
    const timer = setInterval(() => {
      const last = terminal.text.match(/\d+\.\d{6}/g)?.at(-1)
      if (last !== undefined) aheadMs = Math.max(aheadMs, Number(last) * 1000 - Date.now())
    }, 5)
    await terminal.ended
    clearInterval(timer)
    return aheadMs
  }
}
