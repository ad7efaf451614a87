/**
 * `Keys` says where everything is in etcd: the original's layout and a few keys of ours (docs/protocols/fleet.md,
 * "Registry").
 */
export class Keys {
  readonly prefix: string

  /** @param prefix such as `/_coreos.com/fleet/` */
  constructor(prefix: string) {
    // The prefix `/` becomes empty, since each key adds its own slash.
    this.prefix = prefix
      .split('/')
      .filter(part => part !== '')
      .map(part => `/${part}`)
      .join('')
  }

  get units(): string {
    return `${this.prefix}/unit`
  }

  get jobs(): string {
    return `${this.prefix}/job`
  }

  get states(): string {
    return `${this.prefix}/states`
  }

  get machines(): string {
    return `${this.prefix}/machines`
  }

  /** The directory that records the leader, and whether it keeps states. */
  get leases(): string {
    return `${this.prefix}/lease`
  }

  get lease(): string {
    return `${this.leases}/engine-leader`
  }

  /** Our addition: while this key exists, the leader keeps the machines' unit states alive. */
  get keeping(): string {
    return `${this.leases}/states`
  }

  get engineVersion(): string {
    return `${this.prefix}/engine/version`
  }

  /** Our addition, on v3: it holds the revision of its own creation, which tells the registry from a copy of it. */
  get engineHome(): string {
    return `${this.prefix}/engine/home`
  }

  unit(hash: string): string {
    return `${this.units}/${hash}`
  }

  job(name: string): string {
    return `${this.jobs}/${name}`
  }

  /** One of the keys of a job. */
  jobKey(name: string, key: JobKey): string {
    return `${this.jobs}/${name}/${key}`
  }

  /** States of a unit, one for each machine that has it. */
  statesOf(name: string): string {
    return `${this.states}/${name}`
  }

  state(name: string, machineId: string): string {
    return `${this.states}/${name}/${machineId}`
  }

  /** The state key that daemons before 0.9 read. There is one for each unit, and the last writer wins. */
  legacyState(name: string): string {
    return `${this.prefix}/state/${name}`
  }

  machine(id: string): string {
    return `${this.machines}/${id}`
  }

  machineObject(id: string): string {
    return `${this.machines}/${id}/object`
  }

  metadata(id: string, key: string): string {
    return `${this.machines}/${id}/metadata/${key}`
  }
}

/** Keys below a job. The original ignores those it does not know. */
export type JobKey =
  | 'object'
  | 'target-state'
  | 'target'
  | 'job-state'
  /** Ours: the latest restart demand. */
  | 'restart'
  /** Ours: why the engine could not place it. */
  | 'problem'
