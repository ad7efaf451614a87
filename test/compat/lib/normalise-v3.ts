import type { Answer } from './script.ts'

const TTL_STEP_SECONDS = 50

/**
 * `normaliseV3` takes out of an answer what differs between two runs, or between two servers that are both right.
 * docs/etcdctl.md, "Differences from the original", names the rest of what is dropped here: logs and help.
 *
 * @param names placeholders, with the URLs and paths that they stand for
 */
export function normaliseV3({ out, err, status }: Answer, names: ReadonlyMap<string, string>): Answer {
  return { out: withoutHelp(text(out, names)), err: withoutHelp(withoutLogs(text(err, names))), status }
}

function text(answer: string, names: ReadonlyMap<string, string>): string {
  const named = [...names].reduce((text, [name, value]) => text.replaceAll(value, name), answer)
  return [tables, ids, status, times, order].reduce((text, step) => step(text), named)
}

/** Columns are as wide as their ids and sizes. Another test compares tables from one server exactly. */
function tables(answer: string): string {
  return answer.replaceAll(/^[+|].*[+|]$/gm, line => line.replaceAll(/ +/g, ' ').replaceAll(/--+/g, '-'))
}

/** Ids of cluster, members and leases, in decimal or hexadecimal; also in the base64 of a lock's key. */
function ids(answer: string): string {
  return answer
    .replaceAll(/(?<![\w.])(?!0{6})[0-9a-f]{12,20}\b/g, '{id}')
    .replaceAll(/(Member|cluster) +\{id\}/g, '$1 {id}')
    .replaceAll(/"key":"([\w+/=]{20,})"/g, (all, key) => {
      const queue = /^(\w+\/)[0-9a-f]{12,16}$/.exec(Buffer.from(key, 'base64').toString())?.[1]
      return queue === undefined ? all : `"key":"{base64 of ${queue}{id}}"`
    })
}

/** Versions, sizes, hashes, and the terms and indexes of Raft. */
function status(answer: string): string {
  return answer
    .replaceAll(/\b3\.5\.\d+\b/g, '{version}')
    .replaceAll(/\b[\d.]+ [kM]?B\b/g, '{size}')
    .replaceAll(/("(?:raft_?term|raft(?:Applied)?Index|dbSize(?:InUse)?|hash)" ?: ?)\d+/gi, '$1{number}')
    .replaceAll(/(false(, | \| ))\d+\2\d+\2\d+/g, '$1{term}$2{index}$2{index}')
    .replaceAll(/^((?:\| )?\{client\}(?:,| \|) )\d+( \|)?$/gm, '$1{hash}$2')
}

/** Durations, and the seconds that a lease has left, rounded up to fifties. */
function times(answer: string): string {
  const roundUp = (seconds: string): number =>
    Math.ceil(Number(seconds) / TTL_STEP_SECONDS) * TTL_STEP_SECONDS
  return answer
    .replaceAll(/(?<![(\w])[\d.]+(µs|ms|s)\b/g, '{duration}')
    .replaceAll(/(remaining\(|"ttl":|"TTL" : )(\d{3,})/g, (_, name, seconds) => `${name}${roundUp(seconds)}`)
}

/** Members come in the order of their ids. */
function order(answer: string): string {
  const sorted = (list: string, by: string): string => list.split(by).toSorted().join(by)
  return answer
    .replaceAll(/^(ETCD_INITIAL_CLUSTER=")(.*)"$/gm, (_, name, list) => `${name}${sorted(list, ',')}"`)
    .replace(/^(\{id\}, (un)?started, .*\n)+/, lines => `${sorted(lines.trimEnd(), '\n')}\n`)
}

/** The original logs in JSON, and we in plain warnings. */
function withoutLogs(answer: string): string {
  return answer
    .replace(/^.*conflicting environment variable.*?(ETCDCTL_\w+).*$/m, '{conflict of $1}')
    .replaceAll(/^(\{"level":"(warn|info)"|warning: ).*\n/gm, '')
}

function withoutHelp(answer: string): string {
  return answer.replace(/^NAME:\n.*/ms, '{help}\n')
}
