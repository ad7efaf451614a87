export type { KeyStore, KeyWatcher } from '../../etcd/store.ts'
