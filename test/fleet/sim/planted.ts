import { UserError } from '#lib/errors.ts'
import type { EtcdApi } from '#lib/etcd/api.ts'
import { ErrorCode, EtcdError, hasCode } from '#lib/etcd/errors.ts'
import type { EtcdNode } from '#lib/etcd/types.ts'
import type { Candidate } from '#lib/fleet/placing/crowd.ts'
import { Station } from '#lib/fleet/placing/station.ts'
import { Engine } from '../../../daemons/fleet/engine/engine.ts'
import { FleetNode, type NodeOptions } from '../../../daemons/fleet/node.ts'
import type { Act } from './acts.ts'
import { changed, like, withStore } from './planting.ts'
import type { KindName } from './units.ts'

/** `Climate` selects the faults of a run that looks for one bug. The bug must still show by chance. */
export interface Climate {
  readonly kinds?: readonly KindName[]
  readonly harm?: readonly Act[]
  /** Part of the machines that begin with an older daemon. */
  readonly olderPart?: number
  readonly members?: number
  /** Default 2. */
  readonly api?: EtcdApi
}

/** An error that a careless implementation makes, put into the parts that a node is made of. Nothing of it is in service. */
export interface PlantedFleetBug {
  readonly name: string
  /** `climate` makes the rare conditions that this bug needs frequent. */
  readonly climate?: Climate
  /** Builds the node of one machine with the bug in it. */
  readonly build?: (options: NodeOptions) => FleetNode
  /** `patch` plants the bug for all machines, and returns a function that removes it. */
  readonly patch?: () => () => void
}

/** An engine with another patience. */
function withPatience(options: NodeOptions, patience: (node: FleetNode) => number): FleetNode {
  return changed(options, node => {
    const { registry, jobs, metrics } = node
    const isMember = (): boolean => node.presence.trouble === undefined
    const parts = { registry, jobs, metrics, isMember, intervalMs: options.engineIntervalMs }
    Object.assign(node, { engine: new Engine({ ...options, ...parts, patienceMs: () => patience(node) }) })
  })
}

function patchStation(own: Partial<Station>): () => void {
  const before = Object.keys(own).map(key => [key, Reflect.get(Station.prototype, key)] as const)
  Object.assign(Station.prototype, own)
  return () => {
    for (const [key, value] of before) Reflect.set(Station.prototype, key, value)
  }
}

const STORE_BUGS: readonly PlantedFleetBug[] = [
  {
    // A failed listing counts as an empty one.
    name: 'failureIsEmpty',
    climate: { harm: ['forget', 'elect'], members: 3 },
    build: options => {
      const { store, keys } = options
      const node = {
        dir: true,
        value: '',
        nodes: null,
        createdIndex: 1,
        modifiedIndex: 1,
        expiration: undefined,
      }
      const empty = { ...node, key: keys.jobs, ttl: 0 }
      return withStore(options, {
        get: async (key, ...rest) => {
          try {
            return await store.get(key, ...rest)
          } catch (error) {
            if (key !== keys.jobs || error instanceof EtcdError) throw error
            return { action: 'get', node: empty, prevNode: undefined, index: 1 } as never
          }
        },
      })
    },
  },
  {
    // Events between the listing and the watch are lost, as in the original.
    name: 'watchFromNow',
    build: options =>
      withStore(options, {
        watch: (key, { recursive = false } = {}) => options.store.watch(key, { recursive }),
      }),
  },
  {
    // Events that have left the store's history are skipped.
    name: 'skipsForgotten',
    climate: { harm: ['forget', 'slow'] },
    build: options =>
      withStore(options, {
        watch: (key, wanted) => {
          let watcher = options.store.watch(key, wanted)
          return {
            next: async signal => {
              try {
                return await watcher.next(signal)
              } catch (error) {
                if (!hasCode(error, ErrorCode.historyCleared)) throw error
                watcher = options.store.watch(key, { recursive: true })
                return await watcher.next(signal)
              }
            },
          }
        },
      }),
  },
  {
    // Any member is asked for what it has, also one that has lost the others.
    name: 'readsAnyMember',
    climate: { harm: ['isolate', 'kill', 'start', 'retag'], members: 3 },
    build: options =>
      withStore(options, {
        get: (key, { recursive = false } = {}, signal) => options.store.get(key, { recursive }, signal),
      }),
  },
  {
    // An engine takes and keeps the lease even if another holds it.
    name: 'leaseUnconditional',
    build: options => {
      const { store, keys } = options
      return withStore(options, {
        create: (key, value, wanted, signal) =>
          key === keys.lease
            ? store.set(key, value, wanted, signal)
            : store.create(key, value, wanted, signal),
      })
    },
  },
  {
    // The agent does not hear of metadata that were set in the registry; the engine does.
    name: 'deafToMetadata',
    build: options => {
      const { store, keys, machineId } = options
      const own = keys.machine(machineId)
      return withStore(options, {
        get: async (key, ...rest) => {
          const answer = await store.get(key, ...rest)
          if (key !== own) return answer
          const nodes = answer.node.nodes?.filter(node => !node.key.endsWith('/metadata')) ?? null
          return { ...answer, node: { ...answer.node, nodes } }
        },
        watch: (key, wanted) => {
          const watcher = store.watch(key, wanted)
          if (key !== own) return watcher
          const next = async (signal?: AbortSignal): ReturnType<typeof watcher.next> => {
            const event = await watcher.next(signal)
            return event.node.key.includes('/metadata/') ? await next(signal) : event
          }
          return { next }
        },
      })
    },
  },
  {
    // When the store has lost everything, watches go on waiting for an index that is far away.
    name: 'keepsOldWatch',
    climate: { harm: ['wipe'], members: 3 },
    build: options =>
      changed(options, ({ jobs, engine }) => {
        jobs.mirror.reread = () => {}
        if (engine !== undefined) engine.reread = () => {}
      }),
  },
]

const ENGINE_BUGS: readonly PlantedFleetBug[] = [
  {
    // A unit is placed whether or not another was faster.
    name: 'placesUnconditionally',
    build: options =>
      changed(options, ({ registry }) => {
        registry.scheduleAll = async placed => {
          const answers = await Promise.all(
            placed.map(({ unit, machine }) =>
              registry.store.set(registry.keys.jobKey(unit, 'target'), machine),
            ),
          )
          return Math.max(0, ...answers.map(({ index }) => index))
        }
      }),
  },
  {
    // Machines get no time to come back after the store did.
    name: 'impatientEngine',
    climate: { harm: ['outage', 'elect'] },
    build: options => withPatience(options, () => 0),
  },
  {
    // The leader ignores an outage that fell between two of its heartbeats.
    name: 'believesItself',
    climate: { harm: ['elect'] },
    build: options =>
      withPatience(options, ({ presence }) =>
        presence.patienceMs < options.agentTtlMs ? 0 : options.agentTtlMs,
      ),
  },
  {
    // Only the new unit's conflicts are checked, not those of placed units.
    name: 'conflictsOneWay',
    climate: { kinds: ['conflictsMany', 'conflictsOne'] },
    patch: () =>
      patchStation({
        conflictWith(this: Station, unit: Candidate) {
          const { conflicts } = unit.requirements
          for (const { name } of this.placed())
            if (name !== unit.name && conflicts.some(pattern => pattern.matches(name))) return name
          return undefined
        },
      }),
  },
  {
    // A replaced unit moves to a machine where it is replaced again.
    name: 'replacesForEver',
    climate: { kinds: ['replaces'], harm: ['put'] },
    patch: () => patchStation({ replacementOf: () => undefined, drivesAway: () => false }),
  },
  {
    // Reservations are added up, and not looked at.
    name: 'overbooks',
    climate: { kinds: [], harm: ['crash', 'start'] },
    patch: () => patchStation({ shortageFor: () => undefined }),
  },
]

const AGENT_BUGS: readonly PlantedFleetBug[] = [
  {
    // A registry without units is one in which nothing is wanted.
    name: 'wipedIsEmpty',
    build: options =>
      changed(options, ({ jobs }) => void Object.defineProperty(jobs, 'isWiped', { get: () => false })),
  },
  {
    // A machine that was cut off, stood still, or has another's ID acts as if it were a member.
    name: 'neverDoubtsItself',
    build: options =>
      changed(
        options,
        ({ presence }) => void Object.defineProperty(presence, 'trouble', { get: () => undefined }),
      ),
  },
  {
    // A stop that failed is taken for done.
    name: 'forgetsFailedStop',
    climate: { harm: ['fail', 'bus'] },
    build: options => {
      const { systemd } = options
      const stop = (name: string): Promise<void> => systemd.stop(name).catch(() => {})
      return new FleetNode({ ...options, systemd: like(systemd, { stop }) })
    },
  },
  {
    // A failed step is never retried.
    name: 'neverTriesAgain',
    climate: { harm: ['fail', 'bus'] },
    build: options =>
      changed(options, ({ agent: { troubles } }) => {
        troubles.mayTry = name => troubles.message(name) === undefined
      }),
  },
  {
    // A daemon that comes back does not remember what it has launched.
    name: 'forgetsLaunched',
    climate: { harm: ['end', 'kill', 'start'] },
    build: options =>
      new FleetNode({ ...options, files: like(options.files, { recall: async () => undefined }) }),
  },
  {
    // systemd is not told to read texts again.
    name: 'neverReloads',
    build: options =>
      new FleetNode({ ...options, systemd: like(options.systemd, { reload: async () => {} }) }),
  },
]

const REPORTER_BUGS: readonly PlantedFleetBug[] = [
  {
    // States of a unit are removed with those of other machines, as in the original.
    name: 'removesAllStates',
    build: options =>
      changed(options, ({ registry }) => {
        registry.clearState = async name => {
          await registry.store.delete(`${registry.keys.states}/${name}`, { recursive: true }).catch(() => {})
        }
      }),
  },
  {
    // A unit's launch marker stays after it stops.
    name: 'heartbeatStays',
    build: options =>
      changed(options, ({ registry }) => {
        registry.clearHeartbeat = async () => {}
      }),
  },
  {
    // States are written when they change, and never given more time.
    name: 'neverRenews',
    build: options =>
      changed(options, ({ registry }) => {
        const prolong = registry.prolong.bind(registry)
        registry.prolong = async (key, ...rest) =>
          key.startsWith(registry.keys.states) ? true : await prolong(key, ...rest)
      }),
  },
  {
    // Machines are told from one another by an address that all of them have.
    name: 'sameAddress',
    build: options => {
      const describe = async (): ReturnType<NodeOptions['describe']> => ({
        ...(await options.describe()),
        ip: '172.17.0.1',
      })
      return new FleetNode({ ...options, describe })
    },
  },
]

const KEEPING_BUGS: readonly PlantedFleetBug[] = [
  {
    // The leader assumes that every daemon supports kept states.
    name: 'keepsForAll',
    climate: { harm: ['put'], olderPart: 0.5 },
    build: options => {
      const { store, keys } = options
      const grant = (node: EtcdNode): EtcdNode => ({
        ...node,
        value: node.key.endsWith('/object')
          ? node.value.replace(/\}$/, ',"LetsKeepStates":true}')
          : node.value,
        nodes: node.nodes?.map(grant) ?? null,
      })
      return withStore(options, {
        get: async (key, ...rest) => {
          const answer = await store.get(key, ...rest)
          return key === keys.machines ? { ...answer, node: grant(answer.node) } : answer
        },
        watch: (key, wanted) => {
          const watcher = store.watch(key, wanted)
          if (key !== keys.machines) return watcher
          const next = async (signal?: AbortSignal): ReturnType<typeof watcher.next> => {
            const event = await watcher.next(signal)
            return { ...event, node: grant(event.node) }
          }
          return { next }
        },
      })
    },
  },
  {
    // A machine that has heard once that its states are kept goes on believing it.
    name: 'keptForEver',
    climate: { harm: ['put'], olderPart: 0 },
    build: options => {
      const { store, keys } = options
      let kept: EtcdNode | undefined
      return withStore(options, {
        get: async (key, ...rest) => {
          const answer = await store.get(key, ...rest)
          if (key !== keys.leases) return answer
          const { nodes } = answer.node
          kept = nodes?.find(node => node.key === keys.keeping) ?? kept
          const others = nodes?.filter(node => node.key !== keys.keeping) ?? []
          return {
            ...answer,
            node: { ...answer.node, nodes: kept === undefined ? others : [...others, kept] },
          }
        },
        watch: (key, wanted) => {
          const watcher = store.watch(key, wanted)
          const next = async (signal?: AbortSignal): ReturnType<typeof watcher.next> => {
            const event = await watcher.next(signal)
            if (event.node.key !== keys.keeping) return event
            if (event.action === 'set') kept = event.node
            return event.action === 'set' ? event : await next(signal)
          }
          return { next }
        },
      })
    },
  },
  {
    // A lost machine's states are left to expire, although they are kept alive.
    name: 'leavesWords',
    climate: { harm: ['put'], olderPart: 0 },
    build: options =>
      withStore(options, {
        delete: async (key, wanted, signal) => {
          if (wanted?.prevIndex === undefined) return await options.store.delete(key, wanted, signal)
          throw new EtcdError(ErrorCode.compareFailed, 'left', key, 1)
        },
      }),
  },
]

const V3_BUGS: readonly PlantedFleetBug[] = [
  {
    // A key that was written under a lease counts as safe, also after the lease was lost.
    name: 'trustsLostLease',
    climate: { harm: ['cut', 'outage'], api: 3 },
    build: options =>
      changed(options, ({ registry }) => {
        const setLeasedState = registry.setLeasedState.bind(registry)
        const written = new Map<string, string>()
        registry.setLeasedState = async state => {
          if (written.get(state.name) !== JSON.stringify(state)) await setLeasedState(state)
          written.set(state.name, JSON.stringify(state))
        }
      }),
  },
  {
    // States are written without the machine's lease.
    name: 'outlivesMachine',
    climate: { harm: ['put'], api: 3 },
    build: options =>
      withStore(options, {
        set: (key, value, { livesWith: _, ...wanted } = {}, signal) =>
          options.store.set(key, value, wanted, signal),
      }),
  },
]

/** `PLANTED_FLEET_BUGS` lists every bug. */
export const PLANTED_FLEET_BUGS: readonly PlantedFleetBug[] = [
  ...STORE_BUGS,
  ...ENGINE_BUGS,
  ...AGENT_BUGS,
  ...REPORTER_BUGS,
  ...KEEPING_BUGS,
  ...V3_BUGS,
]

/**
 * All bugs that can be planted in a fleet, or the one of that name.
 *
 * @throws UserError when there is none
 */
export function plantedFleetBugs(name: string | undefined): readonly PlantedFleetBug[] {
  if (name === undefined) return PLANTED_FLEET_BUGS
  const found = PLANTED_FLEET_BUGS.filter(bug => bug.name === name)
  if (found.length > 0) return found
  const all = PLANTED_FLEET_BUGS.map(bug => bug.name).join(', ')
  throw new UserError(`no bug '${name}' can be planted, only ${all}`)
}
