import { parseDuration } from '../../cli/duration.ts'
import { RUN_MS_MAX } from '../jobs/end.ts'
import { appNamespace } from '../logs/namespaces.ts'
import { homeUnit } from '../names.ts'
import { TIMEOUT_LABEL } from '../rollout/work.ts'
import type { Draft } from './draft.ts'

const LINE_BYTES_MAX = 500
/** Beyond its grace period, a stop needs time to drain the container and to remove it. */
const STOP_EXTRA_SECONDS = 30
/**
 * With these lines `docker start --attach` is the image's small script, which gets two connections to Docker. A machine
 * of an older release lacks its folder, and runs Docker's command.
 */
export const LIGHT_ATTACH = `ExecSearchPath=/usr/lib/orlop/apps:/usr/bin
OpenFile=/run/docker.sock:output:graceful
OpenFile=/run/docker.sock:end:graceful
ExecStart=docker`
const REMAINING = ['Type=oneshot', 'RemainAfterExit=yes']

/**
 * `unitTextOf` returns the unit of a service's instances. The user's text stands only in `[X-Container]`, which no
 * program reads, and never a value that may be a secret. `names` are those of all services.
 */
export function unitTextOf(draft: Draft, image: string, isAtHome: boolean, names: readonly string[]): string {
  const mounts = [...draft.targets].map(
    ([target, { shown }]) => `Mount=${wordOf(shown)} on ${wordOf(target)}`,
  )
  const variables = draft.variables.length > 0 ? [`Variables=${draft.variables.map(wordOf).join(' ')}`] : []
  const steps = draft.steps === undefined ? [] : [`PreStart=${draft.steps.join(' ')}`]
  return textOf({
    Unit: [
      `Description=${draft.context.app}: ${draft.name}`,
      'Wants=docker.service appd.socket',
      'After=docker.service appd.socket mesh.service',
      // A restart of Docker ends containers with 0, after which they would stay down.
      ...(draft.isJob ? [] : ['PartOf=docker.service']),
      'StartLimitIntervalSec=0',
    ],
    Service: [...serviceLines(draft), `LogNamespace=${appNamespace(draft.context.app)}`],
    'X-Container': [`Image=${wordOf(image)}`, ...mounts, ...variables, ...steps].map(cut),
    'X-Fleet': fleetLines(draft, isAtHome, names),
  })
}

/** `withImageLine` returns the text that `unitTextOf` gives for another image. No other line begins with `Image=`. */
export function withImageLine(unit: string, image: string): string {
  return unit.replace(/^Image=.*$/m, () => cut(`Image=${wordOf(image)}`))
}

function serviceLines({ isJob, job, stepOf, preStop, labels, graceSeconds, restart }: Draft): string[] {
  // An earlier release lacks `claim`, so it fails a run that it could not keep from running twice.
  const start = [
    `ExecStartPre=/usr/bin/appctl ${job ? 'claim' : 'create'} %n`,
    `${LIGHT_ATTACH} start --attach %p.%i`,
  ]
  // The leader stops a run at its limit. This ends one on a machine that is cut off.
  const limitMs = Math.max(RUN_MS_MAX, parseDuration(labels.get(TIMEOUT_LABEL) ?? '') ?? 0)
  const end = [
    // systemd skips ExecStop after a start that failed or was cancelled.
    'ExecStopPost=-/usr/bin/docker stop %p.%i',
    // The VOLUMEs of the image of a job or step are not data, and go with the container. Named volumes stay.
    `ExecStopPost=-/usr/bin/docker rm --force ${job || stepOf ? '--volumes ' : ''}%p.%i`,
    `TimeoutStartSec=${job ? Math.ceil(limitMs / 1000) + STOP_EXTRA_SECONDS : 'infinity'}`,
    `TimeoutStopSec=${graceSeconds + STOP_EXTRA_SECONDS}`,
  ]
  if (isJob) return [...REMAINING, ...start, ...end]
  return [
    ...start,
    'ExecStartPost=/usr/bin/appctl ready %n',
    'ExecStop=-/usr/bin/meshctl drain %p.%i',
    'ExecStop=/usr/bin/sleep 3',
    ...(preStop ? ['ExecStop=-/usr/bin/appctl pre-stop %n'] : []),
    'ExecStop=-/usr/bin/docker stop %p.%i',
    ...end,
    // A container that has ended with 0 has passed, and only an active unit says so.
    ...(restart === 'always' ? [] : ['RemainAfterExit=yes']),
    `Restart=${restart}`,
    'RestartSec=3',
  ]
}

function fleetLines(draft: Draft, isAtHome: boolean, names: readonly string[]): string[] {
  const { app } = draft.context
  const lines: string[] = []
  if (draft.isGlobal) lines.push('Global=true')
  else if (isAtHome) lines.push(`MachineOf=${homeUnit(app)}`)
  else {
    // A run cannot be moved, so it must not begin on a drained machine.
    lines.push(draft.job ? 'Temporary=true' : 'Spread=%p@*', 'Rebalance=no')
    // The short pattern of `cache` would match the units of `cache.redis` too.
    if (draft.bindings.size > 0 || draft.networkMode === 'host') {
      const hasLookalike = names.some(name => name.startsWith(`${draft.name}.r`))
      lines.push(`Conflicts=${app}.${draft.name}.${hasLookalike ? 'r[0-9]*@*' : 'r*'}`)
    }
  }
  for (const pair of new Set(draft.metadata)) lines.push(`MachineMetadata=${pair}`)
  if (draft.memoryBytes > 0) lines.push(`MemoryReservation=${memoryOf(draft.memoryBytes)}`)
  if (draft.cpuMillis > 0) lines.push(`CPUReservation=${draft.cpuMillis}m`)
  return lines
}

function memoryOf(bytes: number): string {
  return bytes % 2 ** 20 === 0 ? `${bytes / 2 ** 20}M` : String(bytes)
}

function textOf(sections: Record<string, string[]>): string {
  return Object.entries(sections)
    .filter(([, lines]) => lines.length > 0)
    .map(([name, lines]) => `[${name}]\n${lines.join('\n')}\n`)
    .join('\n')
}

/** JSON leaves some characters as they are that systemd refuses, or that steer a terminal. */
function wordOf(text: string): string {
  if (/^[\w./:@=-]+$/.test(text)) return text
  return JSON.stringify(text).replace(/(?! )[\p{C}\p{Z}]/gu, character =>
    character.replace(/[\s\S]/g, half => `\\u${half.charCodeAt(0).toString(16).padStart(4, '0')}`),
  )
}

function cut(line: string): string {
  if (Buffer.byteLength(line) <= LINE_BYTES_MAX) return line
  const { read } = new TextEncoder().encodeInto(line, new Uint8Array(LINE_BYTES_MAX - Buffer.byteLength('…')))
  return `${line.slice(0, read)}…`
}
