// This test takes a unit through its life cycle with real fleetctl, systemd and docker, and checks what happens to it
// when a daemon or a machine goes down.

import t from 'tap'
import { checkFleet } from '../lib/fleet.ts'
import { keptCluster } from '../lib/kept.ts'

t.setTimeout(0)
const { orlop, openFleet } = await keptCluster(t)
const fleet = await openFleet()
t.teardown(() => fleet.close())
await checkFleet(t, fleet, (...words) => orlop.shown(...words))
