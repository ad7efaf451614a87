// The default ports of the image and its programs. docs/security.md lists the ports: change it with this file.

import { globSync, readFileSync } from 'node:fs'
import { basename, join } from 'node:path'
import t from 'tap'
import { DEFAULTS, SETTINGS_FILE } from '../../../daemons/mesh/core/settings.ts'
import { expectedText } from '../../../test/lib/expected.ts'
import { SERVE_FLAGS } from '../../../update-engine/server/options.ts'
import { root } from '../../place.ts'

const SYSTEMD = 'overlay/usr/lib/systemd'
const GUARD = 'mesh-guard.service'

const filesOf = pattern => globSync(pattern, { cwd: join(root, 'image') }).sort()
const linesOf = pattern =>
  filesOf(pattern).flatMap(file => readFileSync(join(root, 'image', file), 'utf8').match(/^[^#\n].*/gm) ?? [])
const valuesOf = (unit, key) =>
  linesOf(`${SYSTEMD}/system/${unit}{,.d/*.conf}`)
    .filter(line => line.startsWith(`${key}=`))
    .flatMap(line => line.slice(key.length + 1).split(' '))

t.test('units with guarded ports start after the guard, and not without it', async t => {
  for (const unit of [
    'appd.socket',
    'docker-tcp.socket',
    'docker.service',
    'etcd.service',
    'fleet.socket',
    'mesh.service',
  ])
    for (const key of ['Requires', 'After']) t.ok(valuesOf(unit, key).includes(GUARD), `${unit}: ${key}`)
  t.strictSame(valuesOf('appd.socket', 'ConditionPathExists'), [SETTINGS_FILE])
})

t.test('the guard runs on a machine that has settings, or the state of a member', async t => {
  // With the bar, one of the files is enough.
  t.strictSame(
    valuesOf(GUARD, 'ConditionPathExists'),
    [SETTINGS_FILE, '/var/lib/mesh/state.json', '/var/lib/mesh/closed'].map(file => `|${file}`),
  )
})

t.test('the guard covers every port of a socket unit', async t => {
  const ports = linesOf('**/*.socket{,.d/*.conf}').flatMap(
    line => /^Listen\w+=(?:.*:)?(\d+)$/.exec(line)?.[1] ?? [],
  )
  t.strictSame(
    ports.map(port => [port, DEFAULTS.ports.includes(Number(port))]),
    [['49154', true]],
  )
})

t.test('the settings of the image that open or guard a port', async t => {
  const settings = [
    ['**/*.preset', /^/],
    ['**/*.socket{,.d/*.conf}', /^(Listen|Socket|WantedBy)/],
    [`${SYSTEMD}/system/${GUARD}`, /^(Condition|Requires|Wants|After|Before|Type|Remain|Exec|WantedBy)/],
    [`${SYSTEMD}/system/nftables.service.d/*`, /^Exec/],
    ['**/*.service{,.d/*.conf}', /listen|0\.0\.0\.0|tcp:\/\//i],
    [`${SYSTEMD}/resolved.conf.d/*`, /=/],
    ['**/sshd_config{,.d/*}', /^/],
    ['**/docker/daemon.json', /:/],
  ]
  const text = settings
    .flatMap(([pattern, wanted]) =>
      filesOf(pattern).map(file => [file, ...linesOf(file).filter(line => wanted.test(line))]),
    )
    .filter(lines => lines.length > 1)
    .map(lines => `${lines.join('\n  ')}\n`)
    .join('\n')
  t.equal(text, expectedText('ports.txt', text))
  t.strictSame(
    filesOf('overlay/**/*.{wants,requires}/*').map(file => basename(file)),
    [],
    'only presets enable units',
  )
})

t.test('the update server listens on loopback by default', async t => {
  t.equal(SERVE_FLAGS.listen.default, '127.0.0.1:8000')
})
