// Every setting of the original etcd 3.5 works, or is named as having no effect, or is a listed difference.

import { readFileSync } from 'node:fs'
import { isDeepStrictEqual } from 'node:util'
import t from 'tap'
import type { Start } from '../../daemons/etcd/config/config.ts'
import { FLAGS } from '../../daemons/etcd/config/flags.ts'
import { readStart } from '../../daemons/etcd/config/read.ts'
import { readYaml } from '../../daemons/etcd/config/yaml.ts'
import { ownFolder } from '../etcd/lib/program.ts'
import { findOriginalsV3 } from './lib/programs.ts'
import { fileKeys, helpFlags, outputOf } from './lib/settings.ts'

type Settings = Record<string, unknown>

const { server } = await findOriginalsV3()
const MANUAL = readFileSync(new URL('../../docs/compatibility.md', import.meta.url), 'utf8')
const section = (title: string) => MANUAL.split(`### ${title}\n`)[1]!.split('\n#')[0]!

/** The original takes these too, but leaves them out of its help. */
const HIDDEN =
  `experimental-snapshot-catchup-entries cluster-active-size cluster-remove-delay cluster-sync-interval config
  force max-result-buffer max-retry-attempts peer-election-timeout peer-heartbeat-interval retry-interval snapshot v vv
  test.coverprofile test.outputdir`.split(/\s+/)
/** These are read, and then refused when the server starts. */
const DIFFERENT = ['discovery-proxy']
const RESTRICTS =
  /cert|key-file|crl|ca-file|allowed|tls|cipher|cors|whitelist|auth|v2$|v2-|gateway|^proxy$|urls$|san-/

/** Values that differ from what ours does by default, for flags where not just any will do. */
const VALUES: Settings = {
  'auth-token': 'jwt,pub-key=p,priv-key=k,sign-method=RS256',
  'auto-compaction-mode': 'revision',
  'auto-compaction-retention': '7',
  'cipher-suites': 'TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256',
  cors: 'https://a.test:8443',
  'discovery-fallback': 'exit',
  'election-timeout': 700,
  'experimental-enable-lease-checkpoint': false,
  'experimental-enable-lease-checkpoint-persist': false,
  'initial-cluster': 'default=http://10.0.0.7:7',
  'initial-cluster-state': 'existing',
  'log-level': 'fatal',
  logger: 'zap',
  metrics: 'extensive',
  proxy: 'readonly',
  'socket-reuse-address': false,
  'tls-max-version': 'TLS1.2',
  'tls-min-version': 'TLS1.3',
  'v2-deprecation': 'gone',
}
/** Every setting is tried on top of these, which some of them need. */
const BASE: Settings = {
  'advertise-client-urls': 'http://10.0.0.1:1',
  'auto-compaction-retention': '1',
  ...Object.fromEntries(
    ['', 'peer-']
      .flatMap(port =>
        ['cert', 'key', 'client-cert', 'client-key', 'trusted-ca'].map(kind => `${port}${kind}-file`),
      )
      .map(flag => [flag, 'base']),
  ),
}

function valueFor(flag: string): unknown {
  const spec = FLAGS.find(({ names }) => names.includes(flag))
  if (flag in VALUES) return VALUES[flag]
  if (flag.endsWith('-urls')) return 'http://10.0.0.7:7'
  if (spec?.type === 'bool') return spec.default !== 'true'
  return spec?.type === 'duration' ? '7s' : spec?.type === 'string' ? 'other' : 7
}

const wordsOf = (settings: Settings) => Object.entries(settings).map(([name, value]) => `--${name}=${value}`)
const asFlags = (settings: Settings) => readStart(wordsOf(settings), {}, undefined, '')
const asFile = async (settings: Settings) =>
  readStart([], {}, { path: 'f', value: await readYaml(JSON.stringify(settings), 'f') }, '')

function asVariables(settings: Settings): Start {
  const variable = (name: string) => `ETCD_${name.toUpperCase().replaceAll('-', '_')}`
  const env = Object.entries(settings).map(([name, value]) => [variable(name), String(value)])
  return readStart([], Object.fromEntries(env), undefined, '')
}

/** `verdictOf` compares a start with the one that lacks the setting. */
function verdictOf(name: string, start: Start): string {
  if (start.kind === 'end') return start.err
  if (DIFFERENT.includes(name))
    return section('Different or missing').includes(`\`--${name}\``) ? 'listed' : 'not listed'
  const [, idle] = /^--(\S+) .*has no effect/m.exec(start.notices.map(({ text }) => text).join('\n')) ?? []
  if (idle === undefined)
    return isDeepStrictEqual(start.config, (asFlags(BASE) as typeof start).config)
      ? 'ignored silently'
      : 'works'
  if (RESTRICTS.test(name)) return 'restricts access, and has no effect'
  return section('Settings without effect').includes(`\`--${idle}\``)
    ? 'listed'
    : 'has no effect, and is not listed'
}

t.test('every flag, also as a variable and as a key', async t => {
  const flags = [...helpFlags(server), ...HIDDEN]
  t.ok(flags.length > 120, `${flags.length} flags`)
  const all = Object.fromEntries(flags.map(flag => [flag, valueFor(flag)]))
  t.match(
    outputOf(server, [...wordsOf(all), '--version']),
    /^etcd Version/,
    'the original takes these values',
  )
  for (const flag of flags) {
    const settings = { ...BASE, [flag]: all[flag] }
    const starts = [asFlags(settings), asVariables(settings), await asFile(settings)]
    t.match(starts.map(start => verdictOf(flag, start)).join(), /^(works|listed),\1,\1$/, flag)
  }
})

/** `flagOf` returns the flag that a key of the file should mean. */
function flagOf(key: string): string {
  const [part, name] = key.split('.') as [string, string?]
  if (name === undefined) return key.replace('catch-up', 'catchup')
  if (part === 'socket-options') return `socket-${name}`
  const port = part.split('-')[0]
  if (name.startsWith('allowed-')) return `${port}-cert-${name}`
  return port === 'peer' ? `peer-${name}` : name
}

t.test('every key of the file means the same as its flag', async t => {
  const keys = fileKeys(server, await ownFolder(t))
  t.ok(keys.size > 90 && keys.has('peer-transport-security.allowed-cn'), `${keys.size} keys`)
  for (const [key, type] of keys) {
    const flag = flagOf(key)
    const [part, name] = key.split('.') as [string, string?]
    const value = type === 'time.Duration' ? 7_000_000_000 : valueFor(flag)
    const { [flag]: _, ...others } = BASE
    const start = await asFile({ ...others, [part]: name === undefined ? value : { [name]: value } })
    t.match(verdictOf(flag, start), /^(works|listed)$/, key)
    const byFlag = asFlags({ ...BASE, [flag]: valueFor(flag) })
    t.strictSame(start.kind === 'run' && start.config, byFlag.kind === 'run' && byFlag.config, `as --${flag}`)
  }
})

t.test("the original's subcommands are listed as missing, and fail", async t => {
  const commands = [...outputOf(server, ['--help']).matchAll(/^ +etcd ([a-z][\w-]*)$/gm)].map(
    ([, name]) => name!,
  )
  t.strictSame(commands, ['gateway', 'grpc-proxy'])
  for (const command of commands) {
    t.match(section('Different or missing'), `\`etcd ${command}\``)
    t.match(readStart([command, 'start'], {}, undefined, ''), { kind: 'end', status: 1 })
  }
})
