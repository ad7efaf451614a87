// fleet's functional tests, named as in the original. Each suite has a file for our etcd. original-etcd/ runs the two
// that depend on the store's watches and expiry.

import { CLIENT_TESTS, HOST_KEY_TESTS } from './client.ts'
import { TTL_SECONDS } from './lab.ts'
import { MACHINES_TESTS } from './machines.ts'
import { NODE_TESTS } from './node.ts'
import type { FleetTests } from './run.ts'
import { PLACING_TESTS, SCHEDULING_TESTS } from './scheduling.ts'
import { SYSTEMD_TESTS, UPSET_TESTS } from './systemd.ts'
import { UNIT_TESTS } from './unit.ts'

/** Machines leave and return. The heartbeat TTL is short, since these tests wait for it to expire. */
export const NODES: FleetTests = { alone: NODE_TESTS, ttlSeconds: TTL_SECONDS }

/** Machines, and the placement of units. */
export const PLACING: FleetTests = {
  together: [...SCHEDULING_TESTS, ...MACHINES_TESTS],
  alone: PLACING_TESTS,
}

/** Units, the client and systemd. */
export const UNITS: FleetTests = { together: [...CLIENT_TESTS, ...UNIT_TESTS, ...SYSTEMD_TESTS] }

/** New host keys, restarts of the bus and systemd under running units, and clock jumps. */
export const UPSET: FleetTests = { alone: [...HOST_KEY_TESTS, ...UPSET_TESTS] }
