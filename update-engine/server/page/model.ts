import type {
  BackCommand,
  ChannelList,
  Group,
  Happening,
  MachineLife,
  MachineRow,
  Release,
  RolloutCommand,
  Session,
} from '../api.ts'
import { ROUTINE } from '../routine.ts'
import { EMPTY, type Filter, type Loaded, patch } from './list.ts'
import type { Lines } from './series.ts'
import { phaseOf } from './words.ts'

/** Beyond this many events the newest are fetched again, and older ones load on request. */
export const ACTIVITY_MAX = 1_000

const HISTORY_MAX = 1_000

/** The confirmation shown before a roll-out changes. */
export interface Question {
  group: Group
  action: (RolloutCommand | BackCommand)['action']
}

/** A dialog that is not about a roll-out. `id` names its group, channel or machine. */
export interface Panel {
  kind: 'channel' | 'rules' | 'new-group' | 'remove-group' | 'remove-machine' | 'remove-unseen'
  id: string
}

export interface Model {
  role: Session['role'] | undefined
  /** The role comes from a token that was typed here. */
  isSignedIn?: boolean
  link: 'opening' | 'live' | 'lost'
  heardAt: number
  groups: readonly Group[]
  /** The first answer has come. */
  isLoaded: boolean
  filter: Filter
  list: Loaded
  listError: string | undefined
  activity: readonly Happening[]
  /** `earlier` says where older activity begins. */
  earlier: string | undefined
  /** The machine whose details are shown. */
  chosen: string | undefined
  life: MachineLife | undefined
  lifeError: string | undefined
  hours: number
  versions: Lines | undefined
  states: Lines | undefined
  /** Kept for callers of older releases. The dialogs fetch their own lists. */
  releases?: readonly Release[]
  channels?: ChannelList | undefined
  question: Question | undefined
  panel?: Panel | undefined
  /** A user with read-only access is signing in for more rights. */
  isSigningIn: boolean
  signOutError?: string
  /** The latest roll-out change, announced to screen readers. */
  said: string
}

/** Returns the model before the first response. */
export function newModel(filter: Filter, chosen: string | undefined, now: number): Model {
  return {
    role: undefined,
    isSignedIn: false,
    link: 'opening',
    heardAt: now,
    groups: [],
    isLoaded: false,
    filter,
    list: EMPTY,
    listError: undefined,
    activity: [],
    earlier: undefined,
    chosen,
    life: undefined,
    lifeError: undefined,
    hours: 24,
    versions: undefined,
    states: undefined,
    releases: [],
    channels: undefined,
    question: undefined,
    panel: undefined,
    isSigningIn: false,
    said: '',
  }
}

/** Applies a group's new state, and announces a change of its roll-out. */
export function takeGroup(model: Model, group: Group): Partial<Model> {
  const at = model.groups.findIndex(({ id }) => id === group.id)
  const before = model.groups[at]?.rollout
  const now = group.rollout
  const groups = at < 0 ? [...model.groups, group] : model.groups.with(at, group)
  if (now === undefined) return { groups }
  if (before?.version === now.version && phaseOf(before) === phaseOf(now)) return { groups }
  return { groups, said: `Roll-out of ${now.version} to ${group.name}: ${phaseOf(now)}` }
}

/** Applies the new states of machines. */
export function takeMachines(model: Model, news: ReadonlyMap<string, MachineRow>): Partial<Model> {
  const fresh = model.life && news.get(model.life.id)
  const list = patch(model.list, news, model.filter)
  if (model.life === undefined || fresh === undefined) return { list }
  // A field that the new row lacks no longer applies to the machine, in particular its reason.
  const { firstSeen, history } = model.life
  return { list, life: { ...fresh, firstSeen, history } }
}

/** Adds an event to the activity and to the history of its machine. */
export function takeHappening(model: Model, event: Happening): Partial<Model> {
  const news: Partial<Model> = {}
  if (isNotable(event)) news.activity = [event, ...model.activity]
  if (model.life !== undefined && event.machine === model.life.id)
    news.life = { ...model.life, history: [event, ...model.life.history].slice(0, HISTORY_MAX) }
  return news
}

/**
 * `isNotable` tells whether an event is for all to see: the routine of thousands of machines would bury the failure
 * among them.
 */
export function isNotable({ machine, kind }: Happening): boolean {
  return machine === undefined || !ROUTINE.has(kind)
}
