/**
 * `FLEET_VERSION` is the version that fleetd and fleetctl report. It begins with `v`, which keeps the original's
 * clients from comparing it with theirs.
 */
export const FLEET_VERSION = 'v1.0.0-orlop'
