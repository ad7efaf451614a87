import { sentParts } from '../images/image.ts'
import type { Image, Route, Service } from '../revision.ts'
import { TIMEOUT_LABEL } from '../rollout/work.ts'
import { usesWrittenPath } from './binds.ts'
import type { Draft } from './draft.ts'
import { Field, isMapping, own } from './field.ts'
import { BY_ORDER, paceOf } from './pace.ts'
import { tiesOf } from './ties.ts'
import { LIGHT_ATTACH, unitTextOf } from './unit-text.ts'

/** `settleTies` keeps each service at home that needs a thing of one machine, and says why. */
export function settleTies(drafts: readonly Draft[]): void {
  const requests = drafts.map(draft => ({
    name: draft.name,
    container: containerOf(draft, imageOf(draft)),
    data: [...draft.data],
    volumes: [],
  }))
  for (const [at, draft] of drafts.entries()) {
    if (draft.isGlobal) continue
    const { input, report } = draft.context
    draft.ties = tiesOf(requests[at]!, requests)
      .map(({ thing }) => thing)
      .filter(thing => !input.spread?.get(draft.name)?.includes(thing))
    if (draft.ties.length > 0 && draft.stepOf === undefined)
      report.note(
        `${draft.name} lives at the app's home, because it needs that machine's ${draft.ties.join(', ')}`,
      )
  }
}

/** `serviceOf` finishes a draft, once the whole app has been read. `names` are those of all services. */
export function serviceOf(
  draft: Draft,
  networks: string[],
  routes: readonly Route[],
  names: readonly string[],
): Service {
  const { input, isAllAtHome } = draft.context
  const image = imageOf(draft)
  const isTied = draft.data.size > 0 || usesWrittenPath(draft) || (draft.ties ?? []).length > 0
  const isAtHome = !draft.isGlobal && (isAllAtHome || isTied)
  const routed = routes.filter(route => route.service === draft.name).map(route => route.target)
  const service: Service = {
    name: draft.name,
    since: input.number,
    kind: draft.isGlobal ? 'global' : draft.isJob ? 'job' : 'service',
    count: draft.isGlobal ? 1 : draft.count,
    isAtHome,
    ...paceOf(draft, stopsFirst(draft, routed.length > 0)),
    ...(draft.stepOf !== undefined && { stepOf: draft.stepOf }),
    ...(draft.postStart && { postStart: draft.postStart }),
    ...(draft.preStop && { preStop: draft.preStop }),
    dependsOn: draft.dependsOn,
    ...(draft.startsAfter && { startsAfter: draft.startsAfter }),
    monitorMs: draft.monitorMs,
    startPeriodMs: draft.startPeriodMs || (image.facts?.startPeriodMs ?? 0),
    ...(draft.memoryBytes > 0 && { reservedBytes: draft.memoryBytes }),
    unit: unitTextOf(draft, image.reference, isAtHome, names),
    image,
    container: containerOf(draft, image),
    networks,
    readyPorts: [...new Set(routed.length > 0 ? routed : draft.tcpTargets)],
    ...(routed.length === 0 && isOnlyOnLoopback(draft) && { arePortsOptional: true }),
    files: draft.files,
    data: [...draft.data],
    volumes: [...draft.volumes.values()],
  }
  const running = input.running?.services.find(({ name }) => name === draft.name)
  if (running !== undefined && versionOf(running) === versionOf(service)) {
    service.since = running.since
    // A unit's name stands for one text, also if that text has no journal namespace.
    service.unit = running.unit
  }
  review(draft, service, routed.length > 0)
  return service
}

function imageOf({ name, image, isBuilt, context }: Draft): Image {
  const facts = own(context.input.images, name)
  const reference =
    facts?.reference ?? (isBuilt ? `localhost/${context.app}/${name.toLowerCase()}:unbuilt` : image)
  const isSent = isBuilt || (facts !== undefined && sentParts(reference) !== undefined)
  return { name: image, reference, isSent, ...(facts && { facts }) }
}

function containerOf(
  { config, host, labels, bindings, mounts, binds }: Draft,
  image: Image,
): Record<string, unknown> {
  const hasPorts = bindings.size > 0
  return {
    Image: image.reference,
    ...config,
    Labels: Object.fromEntries(labels),
    ...(hasPorts && { ExposedPorts: Object.fromEntries([...bindings.keys()].map(port => [port, {}])) }),
    HostConfig: {
      ...host,
      ...(hasPorts && { PortBindings: Object.fromEntries(bindings) }),
      ...(binds.length > 0 && { Binds: binds }),
      Mounts: mounts,
    },
  }
}

/** Such a port is often for an option that is off, such as a debugger. */
function isOnlyOnLoopback({ ports, tcpTargets }: Draft): boolean {
  const local = ports.filter(({ address }) => address.startsWith('127.') || address === '::1')
  return local.length > 0 && local.length === tcpTargets.length
}

function stopsFirst(draft: Draft, isRouted: boolean): string {
  const paths = draft.context.systemPaths?.filter(one => one.service === draft.name) ?? []
  const writes = paths.some(one => one.isWritable)
  // Two versions can read one configuration below /etc.
  const data = [...draft.data].filter(key => !paths.some(({ path }) => path === key))
  if ((writes || data.length + draft.localData.size > 0) && draft.order !== 'start-first')
    return 'it has data'
  if (draft.bindings.size > 0) return 'Docker publishes its ports'
  if (draft.networkMode === 'host') return "it has the host's network"
  if (draft.order === '' && !isRouted && isNamedWorker(draft)) return 'it has a container_name and no port'
  return draft.order === 'stop-first' ? BY_ORDER : ''
}

/** Compose never runs two containers of one name. Two of a scheduler would do its work twice, and nobody calls it. */
function isNamedWorker({ field, count, isGlobal, isJob, isNeeded, tcpTargets }: Draft): boolean {
  const isCalled = isNeeded || tcpTargets.length > 0 || !field.get('expose').isEmpty
  return count === 1 && !isGlobal && !isJob && !isCalled && !field.get('container_name').isEmpty
}

/**
 * Neither the order of keys nor the place of the project on the client makes a new version. Nor do the journal
 * namespace and the script that attaches, which the units of older releases lack: they are not worth the restart of a
 * database.
 */
function versionOf({ container, files, unit, volumes, postStart, preStop }: Service): string {
  const text = unit.replace(/^LogNamespace=.*\n/m, '').replace(LIGHT_ATTACH, 'ExecStart=/usr/bin/docker')
  const parts = [
    container,
    files.map(({ target, entries }) => [target, entries]),
    text,
    volumes,
    postStart,
    preStop,
  ]
  return JSON.stringify(parts, (_, value: unknown) =>
    isMapping(value) ? Object.fromEntries(Object.entries(value).sort(([a], [b]) => (a < b ? -1 : 1))) : value,
  )
}

function review(
  draft: Draft,
  { name, kind, count, isAtHome, image, readyPorts, arePortsOptional }: Service,
  isRouted: boolean,
): void {
  const { report, data } = draft.context
  if (kind !== 'job' && readyPorts.length > 0 && !(draft.hasHealthCheck ?? image.facts?.hasHealthCheck)) {
    const unless = draft.hasHealthCheck === undefined && !image.facts ? ', unless its image has one' : ''
    const judged = isRouted ? '. A new version that answers 5xx where the old one did not is rolled back' : ''
    report.note(
      `${name} has no healthcheck${unless}: it counts as healthy when port ${readyPorts.slice(0, 5).join(' or ')} answers${arePortsOptional ? ', or after a minute' : ''}${judged}`,
    )
  }
  if (count > 1 && draft.data.size > 0)
    report.note(`the ${count} instances of ${name} share their data, on one machine`)
  const timeout = new Field(
    draft.labels.get(TIMEOUT_LABEL),
    `${draft.field.get('labels').place}.${TIMEOUT_LABEL}`,
    report,
  )
  // The steps of `pre_start` inherit the label.
  if (!timeout.isEmpty && kind !== 'job' && draft.steps === undefined)
    timeout.refuse('only a job has a timeout', 'Take it out, or give the health check a start_period')
  // The leader would read a mistyped limit as none.
  else if (!timeout.isEmpty) timeout.milliseconds()
  const hasFixedPort = [...draft.bindings.values()].flat().some(({ HostPort }) => /^\d+$/.test(HostPort))
  if (count > 1 && isAtHome && hasFixedPort)
    draft.field
      .get('ports')
      .refuse(`${count} instances at the app's home cannot share a port`, 'Run one instance')
  // A global service makes the things that it lacks, and would hide the loss of the home's data.
  for (const key of draft.localData)
    if (data.has(key))
      draft.field
        .get('volumes')
        .refuse(`a global service cannot share ${key} with one at home`, 'Give it its own')
}
