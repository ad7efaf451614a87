// Command lines that both APIs have, for a user who has not set ETCDCTL_API. docs/etcdctl.md, "Which API".

import { once } from 'node:events'
import { setTimeout as sleep } from 'node:timers/promises'
import { parseFlags } from '#lib/cli/flags.ts'
import { jsonRequest } from '#lib/etcd/request.ts'
import { timeFactorOf } from '#lib/time/factor.ts'
import { GLOBAL_FLAGS, readSettings } from '../etcdctl-flags.ts'
import { ExitCode } from '../exit.ts'
import type { FullIo } from '../io.ts'
import type { Beside, Finding } from '../v3/host/beside.ts'
import { withClient } from './connect.ts'
import { runProgram } from './program.ts'

/** A command line, and the flags before its command. */
export interface Line {
  words: readonly string[]
  globals: readonly string[]
}

/** Once v2 has answered, v3 may delay that answer by so much. */
const GRACE_MS = 1_000
const NOT_FOUND = 404

/** `getFromBoth` prints v3's key if there is one. Otherwise it answers as v2 does. */
export async function getFromBoth(line: Line, key: string, io: FullIo): Promise<number> {
  const held = { out: '', err: '' }
  const asking = askingOnce(io)
  // v2 goes first. Loading v3 blocks this process and then the member, which would use up v2's time on a slow machine.
  const status = await runProgram(line.words, {
    ...asking,
    out: text => (held.out += text),
    err: text => (held.err += text),
  })
  // A key of v2 must not make anybody type a password for v3.
  const askPassword = async (prompt: string): Promise<string> =>
    status === ExitCode.success ? Promise.reject(new Error('no password')) : await asking.askPassword(prompt)
  const v3 = await openBeside(line, { ...io, askPassword })
  try {
    const peeking = v3.peek(key)
    let finding = status === ExitCode.success ? await withinGrace(peeking, io) : await peeking
    const isV3Key = finding.is === 'found'
    const isV3Only = status !== ExitCode.success && finding.is !== 'absent' && !(await servesV2(line, io))
    // The member's own copy may be behind, so only a read through the leader settles that a key is missing.
    if (isV3Key || (finding.is === 'missing' && status !== ExitCode.success))
      finding = await v3.get(key, isV3Key || isV3Only ? undefined : graceMs(io))
    if (finding.is === 'found' || (finding.is === 'missing' && isV3Only)) return ExitCode.success
    if (finding.is === 'failed' && (isV3Key || isV3Only)) return v3.report(finding.error)
    io.err(held.err)
    if (finding.is === 'failed' && status !== ExitCode.success)
      io.err(`warning: the v3 API may have this key, but says: ${finding.reason}\n`)
    await io.write(Buffer.from(held.out))
    return status
  } finally {
    v3.close()
  }
}

function graceMs({ env }: FullIo): number {
  return GRACE_MS * timeFactorOf(env)
}

async function withinGrace(peeking: Promise<Finding>, io: FullIo): Promise<Finding> {
  const settled = new AbortController()
  const late = sleep(graceMs(io), undefined, { signal: settled.signal }).catch(() => undefined)
  const finding = await Promise.race([peeking, late]).finally(() => settled.abort())
  if (finding === undefined) io.err('warning: the v3 API did not answer in time; this is the key of v2\n')
  return finding ?? { is: 'absent' }
}

/** `watchBoth` prints the changes of a key in both APIs, and ends after one of v2, as v2 does. */
export async function watchBoth(line: Line, key: string, io: FullIo): Promise<number> {
  const interrupted = io.interrupt()
  let errors = ''
  const err = (text: string): void => {
    errors += text
  }
  const asking = askingOnce(io)
  const v2 = runProgram(line.words, { ...asking, interrupt: () => interrupted, err })
  const v3 = await openBeside(line, asking)
  try {
    const watching = v3.watch(key)
    const first = await Promise.race([v2, watching])
    const fails = typeof first !== 'number' && first.is === 'failed'
    if (fails && (await servesV2(line, io)))
      io.err(`warning: only v2 is watched, since v3 says: ${first.reason}\n`)
    const status = await v2
    if (status !== ExitCode.success && !(await servesV2(line, io))) {
      const last = await Promise.race([
        watching,
        interrupted.aborted || once(interrupted, 'abort').then(() => true),
      ])
      if (typeof last === 'boolean') return ExitCode.success
      if (last.is === 'failed') return v3.report(last.error)
    }
    io.err(errors)
    return status
  } finally {
    v3.close()
  }
}

/** `servesV2` is false for a server without the v2 API, and for one that only the variables of v3 can reach. */
export async function servesV2(line: Line, io: FullIo): Promise<boolean> {
  const answer = await probeV2(line, io)
  const {
    ETCDCTL_CACERT,
    ETCDCTL_CERT,
    ETCDCTL_INSECURE_SKIP_TLS_VERIFY,
    ETCDCTL_CA_FILE,
    ETCDCTL_CERT_FILE,
  } = io.env
  const hasOnlyV3Tls =
    Boolean(ETCDCTL_CACERT || ETCDCTL_CERT || ETCDCTL_INSECURE_SKIP_TLS_VERIFY) &&
    !ETCDCTL_CA_FILE &&
    !ETCDCTL_CERT_FILE
  return answer === 'unknown' ? !hasOnlyV3Tls : answer === 'yes'
}

/** `warnIfV3IsOpen` follows v2's `auth enable`, which protects none of the keys of v3. */
export async function warnIfV3IsOpen(line: Line, io: FullIo): Promise<void> {
  const v3 = await openBeside(line, { ...io, askPassword: async () => '' })
  if (await v3.isOpen().finally(() => v3.close()))
    io.err(
      "warning: the v3 API has its own users and is still open; close it with 'user add root' and 'auth enable' " +
        'under ETCDCTL_API=3\n',
    )
}

/** The list of members needs neither a login nor a quorum. */
async function probeV2({ globals }: Line, io: FullIo): Promise<'yes' | 'no' | 'unknown'> {
  try {
    const { flags } = parseFlags(GLOBAL_FLAGS, globals)
    const settings = { ...readSettings(flags, io.env), username: '', debug: false, sync: false }
    const call = { flags, words: [], settings, io: { ...io, err: () => undefined } }
    const { status } = await withClient(call, ({ client, deadline }) =>
      client.perform(jsonRequest('GET', '/v2/members'), deadline()),
    )
    return status === NOT_FOUND ? 'no' : 'yes'
  } catch {
    // The command itself meets the same failure, and reports it.
    return 'unknown'
  }
}

/** Both sides may log in as `ETCDCTL_USERNAME`, and only one can read the terminal. */
function askingOnce(io: FullIo): FullIo {
  let password: Promise<string> | undefined
  return { ...io, askPassword: prompt => (password ??= io.askPassword(prompt)) }
}

async function openBeside({ globals }: Line, io: FullIo): Promise<Beside> {
  const { Beside } = await import('../v3/host/beside.ts')
  // Both sides ask the same endpoints, also by default.
  const env = {
    ...io.env,
    ETCDCTL_ENDPOINTS: readSettings(parseFlags(GLOBAL_FLAGS, []).flags, io.env).endpoints.join(),
  }
  return new Beside(globals, { ...io, env })
}
