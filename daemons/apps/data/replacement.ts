// What a machine does with data that a restore or a move has left: docs/protocols/apps-backup.md, "Old data".

import type { Head } from '#lib/apps/head.ts'
import type { Ledger } from './host/ledgers.ts'

export interface Chores {
  /** The unpacked backup serves no transfer any more. */
  discards: boolean
  /** The machine is a former home, whose data could be taken for the present one. */
  setsAside: boolean
  /** Old data that may be deleted. */
  deletes: string[]
}

/**
 * `choresOf` decides by a head that etcd has just confirmed. In doubt it keeps.
 *
 * @param pointGeneration that of the app's newest whole backup
 */
export function choresOf(head: Head, ledger: Ledger, machineId: string, pointGeneration: number): Chores {
  const { generation = 0, transferredIn = -1, home, newHome, transfer, phase } = head
  const own = ledger.generation ?? 0
  const isComing = newHome?.id === machineId
  // An etcd that was restored to an earlier state knows less than the ledger.
  const isKnown = generation >= own
  const isSafe = phase === 'running' && transfer === undefined && pointGeneration >= generation
  return {
    discards: ledger.unpacked !== undefined && isKnown && !isComing,
    setsAside: transferredIn >= own && !isComing && home !== undefined && home.id !== machineId,
    deletes: (ledger.old ?? []).flatMap(old =>
      old.isHeld && isSafe && generation > old.generation ? old.path : [],
    ),
  }
}
