import { edits, type PlantedBug } from './bug.ts'

const CORE = 'daemons/mesh/core'

/** `MESH_BUGS` are mistakes in the mesh's core that its simulation must find. */
export const MESH_BUGS: readonly PlantedBug[] = [
  {
    name: 'retiredSecretKnocks',
    edits: edits(`${CORE}/knock.ts`, [' || has(roster.retired, digestOf(secret))', '']),
  },
  {
    // Members that came in by an old secret stay.
    name: 'lowerEpochMerged',
    edits: edits(`${CORE}/merge.ts`, [
      'sameSecret ? loser.members : alsoIn(winner, loser.members)',
      'loser.members',
    ]),
  },
  {
    name: 'shownBeforeApplied',
    edits: edits(`${CORE}/step.ts`, [
      '[...first, ...effects]',
      '[...first.slice(0, -1), ...effects, ...first.slice(-1)]',
    ]),
  },
  {
    // etcd starts before the first knocks.
    name: 'readyAtOnce',
    edits: edits(`${CORE}/step.ts`, ['&& isMeeting(state)', '&& !state.hasSeeds']),
  },
  {
    // etcd starts while the old key of a lost disk still holds the address.
    name: 'readyWhileTaken',
    edits: edits(`${CORE}/step.ts`, ["last === 'none' || last === 'taken'", "last === 'none'"]),
  },
  {
    name: 'routedBeforeHandshake',
    edits: edits(`${CORE}/view.ts`, ['guard.closed || peer', 'true || peer']),
  },
  {
    name: 'refusedIsDown',
    edits: edits(`${CORE}/peers.ts`, ["outcome !== 'silent'", "outcome === 'connected'"]),
  },
  {
    name: 'drainReturnsEarly',
    edits: edits(`${CORE}/control.ts`, ['peer.heard >= counter', 'peer.heard >= counter - 1']),
  },
  {
    // An epoch that was begun elsewhere at the same time undoes a removal.
    name: 'removalLost',
    edits: edits(`${CORE}/merge.ts`, ['joinMarks(winner.removed, loser.removed)', 'winner.removed']),
  },
  {
    // A secret stays although a removed machine knows it.
    name: 'exposedSecretKept',
    edits: edits(`${CORE}/hear.ts`, ['exposed ? nextEpoch', 'false ? nextEpoch']),
  },
  {
    // A removed machine stays under a new key, which it got in with by the secret that it knew.
    name: 'exposedMembersKept',
    edits: edits(`${CORE}/merge.ts`, ['exposed ? alsoIn', 'false ? alsoIn']),
  },
  {
    name: 'clockNotForgiven',
    edits: edits(`${CORE}/peers.ts`, ['state.pending.reset.push(peer.member.key)', '']),
  },
  {
    // A door that has lost its disk never beats its old record at a knocker that it cannot reach.
    name: 'doorNeverOutbids',
    edits: edits(`${CORE}/door.ts`, ['known !== undefined &&', 'false &&']),
  },
  {
    name: 'blockSharedByTwo',
    edits: edits(`${CORE}/view.ts`, ['if (isFree) taken.push(span)', '']),
  },
]
