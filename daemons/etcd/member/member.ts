import type { StoreEnv } from '../mvcc/hosted.ts'
import { createStore } from '../mvcc/store.ts'
import type { DiskError, Env } from './env.ts'
import type { Network, NetworkEvents } from './network.ts'
import { type MemberOptions, withDefaults } from './options.ts'
import { type Recovered, recover } from './recovery.ts'
import { RunningMember } from './running.ts'
import type { MemberService } from './service.ts'
import type { V3Service } from './service-v3.ts'
import { withFailpoints } from './v3/failpoints.ts'
import { WatchedDisk } from './watched-disk.ts'

export interface Member extends MemberService, NetworkEvents {
  readonly v3: V3Service
  /**
   * `whenPublished` calls back once the member is ready for clients: there is a leader, and this member's record and
   * the cluster version are committed.
   */
  whenPublished(done: () => void): void
  /**
   * `stop` accepts no new work, hands leadership over within an election timeout if it leads, answers pending requests,
   * and closes the log, unless the disk hangs.
   */
  stop(done: () => void): void
}

/**
 * Reads the disk and starts a member. Nothing is called back before it returns.
 *
 * @param makeNetwork called once the member's identity is known, before it sends anything
 * @param done with an error as `recover` has it, or the member that runs
 */
export function startMember(
  options: MemberOptions,
  env: Env,
  makeNetwork: (member: Member) => Network,
  done: (error: DiskError | undefined, member: Member | undefined) => void,
): void {
  const full = withDefaults(options)
  let onSpace = (_isLow: boolean): void => {}
  const logOptions = { ...full.logOptions, onSpace: (isLow: boolean) => onSpace(isLow) }
  const disk = new WatchedDisk(env, full.warn ?? full.log)
  // The disk may hang while it is read, before the member has ticks of its own.
  const watch = (): void => {
    disk.tick()
    cancel = env.setTimer(full.tickMs, watch)
  }
  let cancel = env.setTimer(full.tickMs, watch)
  const fail = (error: DiskError): void => {
    cancel()
    done(error, undefined)
  }
  const run = (recovered: Recovered): void => {
    cancel()
    const member = new RunningMember(full, env, recovered, disk)
    onSpace = isLow =>
      full.log(isLow ? 'no space left: writes are refused, reads still work' : 'there is space again')
    member.begin(makeNetwork(member))
    done(undefined, member)
  }
  recover(disk, { ...full, logOptions, note: full.log }, (error, recovered) => {
    if (error !== undefined) return fail(error)
    const storeEnv: StoreEnv = {
      disk: withFailpoints(disk),
      now: () => env.now(),
      random: () => env.random(),
      setTimer: (delayMs, callback) => env.setTimer(delayMs, callback),
    }
    const v3Store = createStore(storeEnv, {
      folder: full.segmentFolder,
      note: full.log,
      limits: full.storeLimits,
    })
    v3Store.open(recovered.contents?.v3?.manifest, (error, frozen) => {
      if (error === undefined) run({ ...recovered, v3Store, frozen })
      else recovered.log.close(() => fail(error))
    })
  })
}
