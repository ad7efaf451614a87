// The interface for appd, which reaches etcd by fleet's settings and gets its sockets as fleetd does.

export { readSettings, type Settings } from './config/fleetd-settings.ts'
export { passedSockets } from './sockets.ts'
