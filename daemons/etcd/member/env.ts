// The types lie one folder up, because the v3 store uses them too and a member imports that store.
export type { Answer, Disk, DiskError, Env, File } from '../env.ts'
