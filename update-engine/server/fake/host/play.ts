import { createHash, randomUUID } from 'node:crypto'
import { setTimeout as pause } from 'node:timers/promises'
import { DEFAULT_ARCH } from '#lib/architecture.ts'
import { UserError } from '#lib/errors.ts'
import { ClientAgent, ClientError, request } from '#lib/http/host/client.ts'
import { seeded } from '#lib/seeded.ts'
import { decodeAnswer } from '../../../omaha/answer.ts'
import { boardOf, encodeRequest, ORLOP_APP } from '../../../omaha/request.ts'
import { FakeMachine } from '../machine.ts'

export interface PlaySettings {
  url: string
  machines: number
  /** The fraction of machines on which every new version fails. */
  failing: number
  /** The speed-up relative to real machines. */
  speed: number
  log: (line: string) => void
  signal: AbortSignal
}

const POLL_MS = 45 * 60_000
const DOWNLOAD_MS = 3 * 60_000
const RESTART_MS = 5 * 60_000
const FIRST_VERSION = '1.0.0'
const SOCKETS_MAX = 64
const TELL_MS = 10_000
const TIMEOUT_MS = 10_000
const UPDATE_PATH = '/v1/update/'
const NAMES = ['core', 'edge', 'store', 'build', 'web']
const FATES = ['fell-back', 'fell-back', 'not-installed', 'vanished'] as const

/**
 * Simulates machines against a real server, until the signal comes. They ask and report over the network, and install
 * nothing.
 */
export async function playFleet(settings: PlaySettings): Promise<void> {
  const { log, signal, machines, speed } = settings
  const agent = new ClientAgent({ socketsMax: SOCKETS_MAX })
  await findServer(settings.url, agent)
  const random = seeded(machines)
  const counts = { asked: 0, failed: 0, versions: new Map<string, number>() }
  const fleet = Array.from({ length: machines }, (_, number) => makeMachine(number, settings, random))
  const timer = setInterval(() => {
    const versions = Map.groupBy(fleet, ({ version }) => version)
    const shown = [...versions].map(([version, { length }]) => `${length} on ${version}`).join(', ')
    log(`${counts.asked} requests, ${counts.failed} failed; ${shown}`)
  }, TELL_MS)
  try {
    const first = POLL_MS / speed
    await Promise.all(
      fleet.map(async (machine, number) => {
        await rest(first * random(), signal)
        await live(machine, number, settings, agent, counts)
      }),
    )
  } finally {
    clearInterval(timer)
    agent.close()
  }
}

/** @throws UserError unless an update server answers at the URL */
async function findServer(url: string, agent: ClientAgent): Promise<void> {
  try {
    // No machine sends a GET here, and the 405 that refuses it identifies an update server.
    const { status } = await request({ url: `${url}${UPDATE_PATH}`, agent, timeoutMs: TIMEOUT_MS })
    if (status === 405) return
  } catch (error) {
    if (!(error instanceof ClientError)) throw error
    agent.close()
    throw new UserError(
      `${url} does not answer: ${error.message}`,
      'start orlop serve --data DIR, or specify its URL with --server',
    )
  }
  agent.close()
  throw new UserError(`${url} is not an update server`, 'specify one with --server')
}

function makeMachine(number: number, { failing, speed }: PlaySettings, random: () => number): FakeMachine {
  const id = createHash('md5').update(`fake ${number}`).digest('hex')
  const [isFailing, which] = [random() < failing, random()]
  return new FakeMachine(id, FIRST_VERSION, {
    random,
    // A second run has the same machine IDs. With the same boot IDs too, the server would take them for clones.
    bootPrefix: randomUUID(),
    fate: () => (isFailing ? FATES[Math.floor(which * FATES.length)]! : 'good'),
    pollMs: POLL_MS / speed,
    downloadMs: DOWNLOAD_MS / speed,
    restartMs: RESTART_MS / speed,
  })
}

async function live(
  machine: FakeMachine,
  number: number,
  settings: PlaySettings,
  agent: ClientAgent,
  counts: { asked: number; failed: number },
): Promise<void> {
  const { signal, url, speed } = settings
  while (!signal.aborted) {
    const body = encodeRequest(describe(machine, number))
    let waitMs: number | undefined = POLL_MS / speed
    try {
      const answer = await request({
        url: `${url}${UPDATE_PATH}`,
        method: 'POST',
        body,
        agent,
        signal,
        headers: { 'Content-Type': 'text/xml' },
      })
      counts.asked += 1
      if (answer.status === 200) {
        const check = decodeAnswer(answer.body)[0]?.check
        waitMs = machine.answered(check?.status === 'ok' && 'version' in check ? check.version : undefined)
      } else counts.failed += 1
    } catch (error) {
      if (!(error instanceof ClientError)) throw error
      counts.failed += 1
    }
    if (waitMs === undefined) return
    await rest(waitMs, signal)
  }
}

function describe(machine: FakeMachine, number: number) {
  const { version, bootId, isCheck, events } = machine.request()
  const app = {
    appId: ORLOP_APP,
    version,
    track: 'stable',
    board: boardOf(DEFAULT_ARCH),
    machineId: machine.id,
    bootId,
    alias: `${NAMES[number % NAMES.length]}-${String(number).padStart(5, '0')}`,
    oem: '',
    oemVersion: '',
    alephVersion: FIRST_VERSION,
    hasPing: true,
    check: isCheck ? {} : undefined,
    events,
  }
  return { client: 'fake', isOnDemand: false, apps: [app] }
}

async function rest(ms: number, signal: AbortSignal): Promise<void> {
  if (ms > 0) await pause(ms, undefined, { signal }).catch(() => {}) // The signal ends it all.
}
