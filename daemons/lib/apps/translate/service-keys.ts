import { archCalled } from '../../architecture.ts'
import { ARCH_KEY } from '../../fleet/architecture.ts'
import { readPlatform, wishArch } from './architecture.ts'
import { CONTAINER_KEYS, LIMIT_KEYS, NO_GPU, OF_ANOTHER, readCommand } from './container-keys.ts'
import { type Draft, ignored } from './draft.ts'
import { type Field, type Keys, own, skip } from './field.ts'
import { readTmpfs, readVolumes } from './mounts.ts'
import { readNetworkMode, readNetworks } from './networks.ts'
import { readPorts } from './ports.ts'
import { readSecrets } from './sent.ts'

export const INSTANCES_MAX = 20

const IMAGE = /^[A-Za-z0-9][\w./:@[\]-]{0,399}$/
const ARCH_CONSTRAINT = /^node\.platform\.arch *== *(\w+)$/
const LABEL_CONSTRAINT = /^node\.labels\.([\w./:@-]{1,200}) *== *([\w./:@-]{1,200})$/
const RESTARTS: Readonly<Record<string, Draft['restart']>> = {
  always: 'always',
  'unless-stopped': 'always',
  any: 'always',
  no: 'no',
  none: 'no',
}

const NO_DNS = ignored('names come from the cluster')
const SWARM = ignored('it is a setting of Swarm')

/** Returns the reader of a mapping below `deploy`, where other keys are ignored. */
function within(keys: Keys<Draft>): Keys<Draft>[string] {
  return (field, draft) => field.read(keys, draft, other => SWARM(other, draft))
}

function set<K extends keyof Draft>(key: K, read: (field: Field) => Draft[K]): Keys<Draft>[string] {
  return (field, draft) => {
    draft[key] = read(field)
  }
}

function oneOf(field: Field, ...words: string[]): string {
  if (!words.includes(field.text())) field.refuse(`it can only be ${words.join(' or ')}`)
  return field.text()
}

const count = set('count', field => {
  const instances = field.integer(0)
  if (instances > INSTANCES_MAX)
    field.refuse(`a service has at most ${INSTANCES_MAX} instances`, 'Ask for fewer')
  return instances
})
const restart = set('restart', field => own(RESTARTS, field.text()) ?? 'on-failure')
const memory = set('memoryBytes', field => field.integer(0))

const RESERVATION_KEYS: Keys<Draft> = {
  memory,
  cpus: set('cpuMillis', field => Math.round(field.number() * 1000)),
  devices: field => field.refuse(...NO_GPU),
  generic_resources: field => field.refuse(...NO_GPU),
}

const DEPLOY_KEYS: Keys<Draft> = {
  mode: set('isGlobal', field => {
    if (!field.text().endsWith('-job')) return oneOf(field, 'replicated', 'global') === 'global'
    field.refuse(
      "Swarm's jobs are not supported. Without the key it is a service, which is started again after a failure",
      'For work that runs once, replace it by restart: "no"; for a timed job, by replicas: 0',
    )
    return false
  }),
  replicas: count,
  // `readJobLabels` reads it, when it knows the count.
  labels: skip,
  resources: within({
    limits: (field, draft) => field.read(LIMIT_KEYS, draft),
    reservations: (field, draft) => field.read(RESERVATION_KEYS, draft),
  }),
  restart_policy: within({ condition: restart }),
  update_config: within({
    order: set('order', field => oneOf(field, 'start-first', 'stop-first')),
    parallelism: set('parallelism', field => field.integer(0)),
    monitor: set('monitorMs', field => field.milliseconds()),
  }),
  placement: within({ constraints: readConstraints }),
}

/**
 * All keys of a service (docs/apps-compose.md); any other is refused. The order counts: `deploy` overrules the keys
 * before it, mounts need to know its mode, and ports need to know the network's.
 */
export const SERVICE_KEYS: Keys<Draft> = {
  image: set('image', field => {
    if (!IMAGE.test(field.text())) field.refuse('it is not the name of an image', 'Correct it')
    return field.text()
  }),
  build: set('isBuilt', () => true),
  // `projectImagesOf` reads it, together with those of the services that share the image.
  pull_policy: skip,
  ...CONTAINER_KEYS,
  mem_reservation: memory,
  restart,
  scale: count,
  deploy: within(DEPLOY_KEYS),
  // `linkServices` reads these two, when it knows all services.
  depends_on: skip,
  links: skip,
  // `settleHooks` reads these, when it knows which services are jobs.
  pre_start: skip,
  post_start: skip,
  pre_stop: skip,
  container_name: (field, draft) => draft.names.push(field.text()),
  hostname: (field, draft) => {
    draft.config.Hostname = field.text()
    if (!field.text().includes('.')) draft.names.push(field.text())
  },
  network_mode: readNetworkMode,
  networks: readNetworks,
  ports: readPorts,
  tmpfs: readTmpfs,
  volumes: readVolumes,
  secrets: (field, draft) => readSecrets(field, draft, 'secrets'),
  configs: (field, draft) => readSecrets(field, draft, 'configs'),

  logging: ignored('output goes to the journal'),
  dns: NO_DNS,
  dns_search: NO_DNS,
  dns_opt: NO_DNS,
  stdin_open: ignored('a service has no input'),
  expose: skip,
  profiles: skip,
  develop: skip,
  attach: skip,

  platform: readPlatform,
  runtime: field => {
    if (field.text() !== 'runc') field.refuse('the machines have only runc', 'Run this service elsewhere')
  },
  gpus: field => field.refuse(...NO_GPU),
  volumes_from: field => field.refuse(...OF_ANOTHER),
}

/** `readService` reads all keys that concern this service alone. */
export function readService(draft: Draft, keys = SERVICE_KEYS): void {
  draft.field.read(keys, draft)
  readCommand(draft)
  // A step without an image runs the one that its service builds.
  if (draft.image === '' && !draft.isBuilt && draft.stepOf === undefined)
    draft.field.refuse('it has no image', 'Give it image: or build:')
}

function readConstraints(field: Field, draft: Draft): void {
  for (const constraint of field.texts().map(text => text.trim())) {
    const [, key, value] = LABEL_CONSTRAINT.exec(constraint) ?? []
    const [, about] = /^(node\.(?:role|platform))\b/.exec(constraint) ?? []
    const arch = key === ARCH_KEY ? value : ARCH_CONSTRAINT.exec(constraint)?.[1]
    if (arch !== undefined) wishArch(archCalled(arch), field, draft)
    else if (key !== undefined) draft.metadata.push(`${key}=${value}`)
    else if (about !== undefined)
      field.report.noteFor(draft.name, `a constraint on ${about} is ignored: all machines are alike`)
    else
      field.refuse(
        `the constraint ${JSON.stringify(constraint)} is not supported`,
        "Write node.labels.KEY == VALUE for a machine's metadata, or take it out in a second file, by !reset",
      )
  }
}
