import type {
  ChannelList,
  Group,
  Happening,
  MachineLife,
  MachineRow,
  MachineState,
  Rollout,
  Timeline,
} from '../../update-engine/server/api.ts'

/** The page must show names that machines report as plain text, whatever they contain. */
export const HOSTILE_NAMES = [
  '<img src=x onerror=alert(1)>',
  `"quotes" & 'more' </span>`,
  '🚢 Fähre – 船',
  '=SUM(A1:A9)',
]
const MINUTE_MS = 60_000
const REASON = {
  code: 'stage',
  text: 'is in stage 3 of 3, which has not begun: stage 2 has 10 % of the machines',
} as const
/** The end of a boot that failed. */
export const LOG = `containerd.service: Main process exited, code=exited, status=1/FAILURE
containerd: failed to load plugin io.containerd.snapshotter.v1.overlayfs: <b>no</b> such device
containerd.service: Failed with result 'exit-code'.
health: containerd.service is failed after 180 s; the machine goes back to 0.2.0`

/** 10,000 machines in three groups: a roll-out that goes on, one that was halted, one that is done. */
export class MockFleet {
  readonly now: number
  readonly machines: MachineRow[] = []
  readonly groups: Group[] = []
  readonly activity: Happening[] = []

  constructor(now: number, count = 10_000) {
    this.now = now
    for (let at = 0; at < count; at++) this.machines.push(this.#machine(at))
    // A server that nobody has asked yet.
    if (count === 0) return
    this.groups = [
      this.#group('stable', 'Stable', {
        ...this.#rollout('0.2.0', 'running', 1, 868, 1),
        nextAt: this.time(-95),
      }),
      this.#group('beta', 'Beta', {
        ...this.#rollout('0.3.0', 'halted', 0, 0, 1),
        limit: { failures: 1, ratio: 0 },
        why: 'The first machine with 0.3.0 rolled back to 0.2.0: containerd.service is failed after 180 s (rack-00-node-09)',
      }),
      this.#group('edge', 'Edge', this.#rollout('0.2.0', 'done', 2, 100, 0)),
    ]
    const beta = { group: 'beta' }
    const machine = { ...beta, machine: idOf(9), name: 'rack-00-node-09', log: LOG }
    this.activity = [
      { ...this.#event(12, 'halted', '0.3.0 was halted: 1 of 1 machines failed'), ...beta },
      { ...this.#event(12, 'failed', 'rolled back from 0.3.0 to 0.2.0'), ...machine },
      { ...this.#event(45, 'began', 'admin began the roll-out of 0.3.0'), ...beta },
      { ...this.#event(90, 'stage', 'stage 2 of 0.2.0 began, with 10 % of the machines'), group: 'stable' },
      { ...this.#event(400, 'began', 'admin began the roll-out of 0.2.0'), group: 'stable' },
    ]
  }

  /** A time so many minutes ago. */
  time(minutesAgo: number): string {
    return new Date(this.now - minutesAgo * MINUTE_MS).toISOString()
  }

  channels(): ChannelList {
    const channel = (name: string, days: number, versions: string[]) => ({
      name,
      created: this.time((7 - days) * 24 * 60),
      expires: this.time(-days * 24 * 60),
      state: 'valid' as const,
      releases: versions.map(version => ({ version })),
      revoked: [],
    })
    const channels = [
      channel('beta', 6, ['0.3.0', '0.2.0']),
      channel('edge', 6, ['0.2.0']),
      channel('stable', 6, ['0.2.0']),
    ]
    return { channels: this.machines.length === 0 ? [] : channels, problems: [] }
  }

  life(id: string): MachineLife | undefined {
    const row = this.machines.find(machine => machine.id === id)
    if (row === undefined) return undefined
    const history = [
      this.#event(60, 'offered', 'was offered 0.3.0'),
      this.#event(4_000, 'good', 'runs 0.1.0, and is healthy'),
    ]
    if (row.state === 'failed')
      history.unshift(
        {
          ...this.#event(12, 'failed', 'rolled back from 0.3.0 to 0.2.0: containerd.service is failed'),
          log: LOG,
        },
        this.#event(22, 'installed', 'installed 0.3.0, and restarts'),
        this.#event(40, 'downloading', 'is downloading 0.3.0'),
      )
    return { ...row, firstSeen: this.time(50_000), history }
  }

  timeline(by: string, from: string, to: string): Timeline {
    if (this.machines.length === 0) return { times: [], series: [] }
    const begin = Date.parse(from)
    const step = (Date.parse(to) - begin) / 96
    const times = Array.from({ length: 97 }, (_, at) => new Date(begin + at * step).toISOString())
    const rise = (all: number) => times.map((_, at) => Math.round(all / (1 + Math.exp((60 - at) / 8))))
    const updated = rise(995)
    if (by === 'version')
      return {
        times,
        series: [
          { name: '0.1.0', counts: updated.map(value => 9_130 - value) },
          { name: '0.2.0', counts: updated.map(value => 870 + value) },
        ],
      }
    return {
      times,
      series: [
        { name: 'current', counts: updated },
        {
          name: 'downloading',
          counts: times.map((_, at) => (at < 40 ? 0 : Math.round(30 + 20 * Math.sin(at / 5)))),
        },
        { name: 'failed', counts: times.map((_, at) => (at < 92 ? 0 : 2)) },
        { name: 'silent', counts: times.map((_, at) => (at < 88 ? 0 : 2)) },
      ],
    }
  }

  #machine(at: number): MachineRow {
    const group = at < 900 ? 'beta' : at < 1_000 ? 'edge' : 'stable'
    const state = stateOf(at, group)
    const name = HOSTILE_NAMES[at] ?? `rack-${pad(Math.floor(at / 40))}-node-${pad(at % 40)}`
    return {
      id: idOf(at),
      name,
      group,
      version: group !== 'stable' || state === 'current' ? '0.2.0' : '0.1.0',
      state,
      ...(state === 'waiting' ? { reason: group === 'beta' ? HALTED : REASON } : {}),
      ...(state === 'failed' ? { reason: group === 'beta' ? FAILED : FETCH_FAILED } : {}),
      address: `10.0.${Math.floor(at / 250)}.${(at % 250) + 1}`,
      lastSeen: this.time(state === 'silent' ? 95 : at % 45),
    }
  }

  #group(id: string, name: string, rollout: Rollout): Group {
    const machines = this.machines.filter(({ group }) => group === id)
    const sum = (key: 'state' | 'version') => {
      const counts: Record<string, number> = {}
      for (const machine of machines) counts[machine[key]] = (counts[machine[key]] ?? 0) + 1
      return counts
    }
    return {
      id,
      name,
      channel: id,
      machines: machines.length,
      states: sum('state'),
      versions: sum('version'),
      canGoBack: true,
      rollout,
    }
  }

  #rollout(version: string, state: Rollout['state'], stage: number, good: number, failed: number): Rollout {
    const stages = [
      { permyriad: 100, soakMinutes: 60 },
      { permyriad: 1_000, soakMinutes: 240 },
      { permyriad: 10_000, soakMinutes: 0 },
    ]
    const limit = { failures: 2, ratio: 0.05 }
    return { version, state, stages, stage, startedAt: this.time(400), good, failed, limit }
  }

  #event(minutesAgo: number, kind: string, text: string): Happening {
    return { at: this.time(minutesAgo), kind, text }
  }
}

const HALTED = { code: 'halted', text: 'the roll-out of 0.3.0 was halted' } as const
const FAILED = {
  code: 'failed-before',
  text: 'rolled back from 0.3.0: containerd.service is failed after 180 s',
} as const

const FETCH_FAILED = {
  code: 'failed-before',
  text: 'could not install 0.2.0 (1110): the slot is too small',
} as const

function stateOf(at: number, group: string): MachineState {
  if (group === 'edge') return 'current'
  if (group === 'beta') return at === 9 ? 'failed' : 'waiting'
  if (at === 1_500) return 'failed'
  if (at < 1_503 && at > 1_500) return 'silent'
  if (at % 10 !== 0) return 'waiting'
  const moving = ['offered', 'downloading', 'downloaded', 'installed'] as const
  return at % 200 === 0 ? (moving[(at / 200) % 4] ?? 'offered') : 'current'
}

function idOf(at: number): string {
  return `${at}`.padStart(32, '0')
}

function pad(value: number): string {
  return `${value}`.padStart(2, '0')
}
