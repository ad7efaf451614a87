import { memberSubject } from '../member/subject.ts'
import type { Subject, SubjectOptions } from '../subject.ts'
import { HashChecker } from './check/hashes.ts'
import { Ledger } from './check/ledger.ts'
import { V3Host } from './host.ts'
import { countPaths } from './paths.ts'
import { V3Traffic } from './traffic/traffic.ts'

/** The member as the server runs it, with its v3 store, the gRPC services, and their clients. */
export function v3Subject(options: SubjectOptions): Subject {
  const paths = countPaths()
  const books = { paths, ledger: new Ledger(paths), hashes: new HashChecker(paths) }
  return {
    ...memberSubject(options),
    name: 'v3',
    start: (env, identity, around) => new V3Host(env, identity, around, options, books),
    startTraffic: parts => new V3Traffic(parts, books),
  }
}
