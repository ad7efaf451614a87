import { checkDocument } from '../cloudconfig/check.ts'
import type { Value } from '../cloudconfig/document.ts'
import { environmentLine } from '../cloudconfig/environment.ts'
import { substitute } from '../cloudconfig/substitute.ts'
import { flagAt, mapAt, Part, resourceAt, textAt, withKeys, withoutKeys } from '../ignition/values.ts'
import type { Origin } from '../plan/plan.ts'
import type { Finding, Substitutes } from '../plan/report.ts'
import { FLANNELD, networkDropIn } from './flannel.ts'

const ETCD = 'etcd2.service'
const DOCKER = 'docker.service'
const DOCKER_DROP_IN = '20-clct-docker.conf'
const FLANNEL_DROP_IN = '20-clct-flannel.conf'
/** `DYNAMIC` matches the placeholders that `ct` filled by having a unit query a metadata service. */
const DYNAMIC = /\{(PUBLIC|PRIVATE)_IPV([46])\}/g

/**
 * A Container Linux Config as Ignition 2, whose keys are those of Butane already. Its sections for programs come back as
 * those of a cloud-config, under the key `coreos`.
 */
export function translateContainerLinux(
  value: Value,
  substitutes: Substitutes,
): { value: Value; findings: Finding[] } {
  const config = new Part(value)
  const references = config.map('ignition').map('config')
  const ignition = mapAt(
    {
      version: textAt('2.4.0', config.origin),
      config: mapAt(
        {
          append: references.each('append', one => verified(one)),
          replace: references.has('replace') ? verified(references.map('replace')) : undefined,
        },
        references.origin,
      ),
    },
    config.origin,
  )
  const storage = config.map('storage')
  // The file system defaults to root, since nothing else is mounted.
  const root = (node: Part) => ({ filesystem: node.find('filesystem') ?? textAt('root', node.origin) })
  const lists = {
    files: storage.each('files', file => withKeys(file.whole, { ...root(file), contents: contentsOf(file) })),
    directories: storage.each('directories', one => withKeys(one.whole, root(one))),
    links: storage.each('links', one => withKeys(one.whole, root(one))),
  }
  const coreos = coreosOf(config, substitutes)
  const sections = {
    ignition,
    storage: withKeys(storage.whole, lists),
    systemd: withUnits(config),
    coreos,
  }
  return {
    value: withKeys(withoutKeys(value, ['etcd', 'flannel', 'docker', 'update', 'locksmith']), sections),
    findings: checkDocument(mapAt({ coreos }, config.origin)),
  }
}

/** `verified` joins a hash's function and sum into the single string that Ignition uses. */
function verified(holder: Part): Value {
  const hash = holder.map('verification').map('hash')
  const rest = withoutKeys(holder.whole, ['verification'])
  if (!hash.has('sum')) return rest
  const text = textAt(`${hash.text('function') ?? 'sha512'}-${hash.text('sum')}`, hash.at('sum'))
  return withKeys(rest, { verification: mapAt({ hash: text }, hash.origin) })
}

function contentsOf(file: Part): Value | undefined {
  const contents = file.map('contents')
  const remote = contents.map('remote')
  if (remote.has('url'))
    return withKeys(withoutKeys(verified(remote), ['url']), { source: remote.find('url') })
  const inline = contents.text('inline')
  if (inline !== undefined) return resourceAt(Buffer.from(inline, 'utf8'), contents.at('inline'))
  // The contents of a local file have already been embedded.
  return contents.has('source') ? mapAt(contents.pick(['source']), contents.origin) : undefined
}

/** The units, and those of etcd, flannel and Docker when they are set up. */
function withUnits(config: Part): Value {
  const systemd = config.map('systemd')
  const units = systemd.find('units')
  const items = units?.kind === 'list' ? [...units.items] : []
  const enable = (name: string, origin = config.origin) => ({
    name: textAt(name, origin),
    enable: flagAt(true, origin),
  })
  if (config.has('etcd')) items.push(mapAt(enable(ETCD, config.at('etcd')), config.at('etcd')))
  // `flannel: ~` asks for flannel with its defaults.
  if (config.mentions('flannel')) {
    const own = items.findIndex(item => new Part(item).text('name') === FLANNELD)
    const [unit = mapAt({}, config.at('flannel'))] = own < 0 ? [] : items.splice(own, 1)
    items.push(flannelUnit(new Part(unit), config.map('flannel').text('network_config')))
  }
  const flags = config.map('docker').texts('flags')
  if (flags.length > 0) {
    const at = config.at('docker')
    const line = environmentLine('DOCKER_OPTS', flags.map(({ text }) => text).join(' '))
    const dropIn = dropInAt(DOCKER_DROP_IN, `[Service]\n${line}`, at)
    items.push(mapAt({ ...enable(DOCKER, at), dropins: { kind: 'list', items: [dropIn], origin: at } }, at))
  }
  return withKeys(systemd.whole, { units: { kind: 'list', items, origin: systemd.origin } })
}

/** Adds to the configuration's own entry, which most have for a drop-in. It may keep the unit from starting. */
function flannelUnit(own: Part, network: string | undefined): Value {
  const { origin } = own
  const isDecided = ['enable', 'enabled', 'mask'].some(key => own.has(key))
  const items = own.maps('dropins').map(dropIn => dropIn.whole)
  if (network !== undefined) items.push(dropInAt(FLANNEL_DROP_IN, networkDropIn(network), origin))
  return withKeys(own.whole, {
    name: textAt(FLANNELD, origin),
    dropins: { kind: 'list', items, origin },
    ...(isDecided ? {} : { enable: flagAt(true, origin) }),
  })
}

function dropInAt(name: string, contents: string, origin: Origin): Value {
  return mapAt({ name: textAt(name, origin), contents: textAt(contents, origin) }, origin)
}

function coreosOf(config: Part, substitutes: Substitutes): Value {
  const locksmith = config.map('locksmith')
  const own = withoutKeys(locksmith.whole, ['reboot_strategy', 'etcd_endpoints'])
  const dynamic = (key: string) =>
    config.has(key)
      ? filled(withoutKeys(config.map(key).whole, ['version', 'network_config']), substitutes)
      : undefined
  return mapAt(
    {
      etcd2: dynamic('etcd'),
      flannel: dynamic('flannel'),
      update: ifAny(
        withKeys(config.map('update').whole, { reboot_strategy: locksmith.find('reboot_strategy') }),
      ),
      locksmith: ifAny(withKeys(own, { endpoint: locksmith.find('etcd_endpoints') })),
    },
    config.origin,
  )
}

function ifAny(section: Value): Value | undefined {
  return section.kind === 'map' && section.entries.length === 0 ? undefined : section
}

/** `filled` replaces `{PRIVATE_IPV4}` and its like with addresses, and `{HOSTNAME}` with systemd's `%H`. */
function filled(section: Value, substitutes: Substitutes): Value {
  if (section.kind !== 'map') return section
  const entries = section.entries.map(entry => {
    if (entry.value.kind !== 'text') return entry
    const text = entry.value.text
      .replaceAll(DYNAMIC, (_, side: string, digit: string) => `$${side.toLowerCase()}_ipv${digit}`)
      .replaceAll('{HOSTNAME}', '%H')
    return { ...entry, value: { ...entry.value, text: substitute(text, substitutes).text } }
  })
  return { ...section, entries }
}
