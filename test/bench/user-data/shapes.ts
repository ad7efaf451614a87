import { gzipSync } from 'node:zlib'
import { CHARACTERS_PER_TOKEN, YAML_LIMITS } from '#lib/text/yaml.ts'

const BYTES = 8_000_000
const MIB = 1024 * 1024
const HEAD = '#cloud-config\n'
const KEYS = `${HEAD}ssh_authorized_keys:`
const CONTENT = `${HEAD}write_files:\n- path: /etc/a\n  content: `
const UNIT = `${HEAD}coreos:\n units:\n - name: a.service\n   content: `
const BUTANE = 'variant: flatcar\nversion: 1.0.0\n'
const IGNITION = '{"ignition":{"version":"3.3.0"},'
const LINE = `   ${'a'.repeat(38)}\n`
/** User data that is costly in one way each. Most have 8 MB; the others are as large as a limit allows. */
export const SHAPES = {
  'flow list': () => `${KEYS} [${fill('a,')}]`,
  'flow list within the limits': () => withKeys(HEAD),
  'large scalar and list within the limits': () => withKeys(`${CONTENT}|\n   €\n${fill(LINE)}`),
  'packed file and list within the limits': () =>
    withKeys(`${CONTENT}${zeros(63 * MIB)}\n  encoding: gz+b64\n`),
  'block list': () => `${KEYS}\n${fill('- a\n')}`,
  'many keys': () => HEAD + many(700_000, index => `k${index}: v\n`),
  'many keys within the limits': () => `${HEAD}{${many(49_000, index => `k${index},`)}}`,
  'deep flow nesting': () => `${KEYS} ${fill('[')}`,
  'deep block nesting': () => HEAD + fill('- '),
  comments: () => HEAD + fill('# c\n'),
  'blank lines': () => HEAD + fill('\n'),
  'Windows line ends': () => HEAD + fill('\r\n'),
  'returns without a line end': () => `${HEAD}${fill('\r')}a`,
  'plain scalar': () => `${CONTENT}a\n${fill(LINE)}`,
  'single-quoted scalar': () => `${CONTENT}'${fill("a''")}'`,
  'double-quoted scalar': () => `${CONTENT}"${fill('abc\\n')}"`,
  'literal scalar': () => `${CONTENT}|\n   €\n${fill(LINE)}`,
  'folded scalar': () => `${CONTENT}>\n${fill(LINE)}`,
  'invalid escapes': () => `${CONTENT}"${fill('\\q')}"`,
  anchors: () => `${KEYS} [${many(750_000, index => `&${index} a,`)}]`,
  'aliases of one large unit': () =>
    `${UNIT}&c "${fill('a=b\\n', 700_000)}"\n${many(1000, index => ` - {name: a${index}.service, content: *c}\n`)}`,
  'long tag prefix': () => `${HEAD}%TAG ! ${fill('a', BYTES / 2)}\n---\n${fill('- !a b\n', 100_000)}`,
  documents: () => HEAD + fill(`---\na: ${'b'.repeat(40)}\n`),
  variables: () => CONTENT + fill('$public_ipv4'),
  'script of variables': () => `#!/bin/sh\n${fill('$public_ipv4\n')}`,
  'unit of invalid lines': () => `${UNIT}"${fill('a\\n')}"`,
  'unit of backslashes': () => `${UNIT}${fill('\\')}a`,
  'long hostname': () => `${HEAD}hostname: "${fill('\\n')}a"`,
  'long number': () => `${HEAD}coreos:\n etcd2:\n  election-timeout: ${fill('1')}x`,
  'packed files': () => {
    const content = zeros(60 * MIB)
    return `${HEAD}write_files:\n${many(90, index => `- {path: /etc/${index}, encoding: gz+b64, content: ${content}}\n`)}`
  },
  'gzip of 16 MB of YAML': () => gzipSync(`${HEAD}€${fill('a\r\n', 2 * BYTES)}`),
  'gzip of 300 MiB': () => Buffer.from(zeros(300 * MIB), 'base64'),
  'MIME parts': () => `Content-Type: multipart/mixed; boundary=a\n\n${fill('--a\n\n')}`,
  'Butane list': () => `${BUTANE}passwd: {users: [${fill('{},')}]}`,
  'Butane list within the limits': () => `${BUTANE}passwd: {users: [${'{},'.repeat(39_000)}]}`,
  'Ignition list': () => `${IGNITION}"passwd":{"users":[${fill('{},')}{}]}}`,
  'Ignition keys': () => `${IGNITION}${many(700_000, index => `"k${index}":1,`)}"a":1}`,
  'Ignition nesting': () => `${IGNITION}"a":${fill('[', BYTES / 2)}${fill(']', BYTES / 2)}}`,
  'Ignition escapes': () =>
    ignitionFiles(1, () => ({ contents: { source: `data:,${fill('%\n', BYTES / 1.5)}` } })),
  'Ignition files within the limits': () => ignitionFiles(49_000, () => ({})),
  'Ignition deep paths': () => ignitionFiles(2000, index => ({ path: `/etc/${index}${fill('/a', 3900)}` })),
  'Ignition packed files': () => {
    const contents = { compression: 'gzip', source: `data:;base64,${zeros(60 * MIB)}` }
    return ignitionFiles(90, () => ({ contents }))
  },
  'Ignition merges': () => {
    const child = (index: number) => ({
      source: `data:,${ignitionFiles(1, () => ({ path: `/etc/${index}` }))}`,
    })
    const merge = Array.from({ length: 40_000 }, (_, index) => child(index))
    return JSON.stringify({ ignition: { version: '3.3.0', config: { merge } } })
  },
} satisfies Record<string, () => string | Buffer>

const SERVICE = `[Unit]\nAfter=docker.service\n\n[Service]\n${'ExecStart=/usr/bin/docker run --rm -p $private_ipv4:80:80 web\n'.repeat(4)}`
const SCRIPT = 'echo "a line of a script, about as long as such lines are"\n'.repeat(12)

/** A usual configuration, `times` over: it has a user, three files and three units. */
export const USUAL: Readonly<Record<string, (times: number) => string>> = {
  'cloud-config': times =>
    [
      `${HEAD}users:\n`,
      many(times, index => `  - name: user${index}\n    groups: [sudo, docker]\n`),
      'write_files:\n',
      many(
        3 * times,
        index => `  - path: /opt/bin/${index}\n    permissions: "0755"\n    content: |\n${indent(SCRIPT)}`,
      ),
      'coreos:\n  units:\n',
      many(
        3 * times,
        index => `  - name: web${index}.service\n    command: start\n    content: |\n${indent(SERVICE)}`,
      ),
    ].join(''),
  Butane: times =>
    [
      `${BUTANE}passwd:\n  users:\n`,
      many(times, index => `  - name: user${index}\n    groups: [sudo, docker]\n`),
      'storage:\n  files:\n',
      many(
        3 * times,
        index =>
          `  - path: /opt/bin/${index}\n    mode: 0755\n    contents:\n     inline: |\n${indent(SCRIPT)}`,
      ),
      'systemd:\n  units:\n',
      many(3 * times, index => `  - name: web${index}.service\n    contents: |\n${indent(SERVICE)}`),
    ].join(''),
  Ignition: times => {
    const list = <Item>(length: number, item: (index: number) => Item) =>
      Array.from({ length }, (_, index) => item(index))
    const contents = { source: `data:,${encodeURIComponent(SCRIPT)}` }
    return JSON.stringify({
      ignition: { version: '3.3.0' },
      passwd: { users: list(times, index => ({ name: `user${index}`, groups: ['sudo', 'docker'] })) },
      storage: { files: list(3 * times, index => ({ path: `/opt/bin/${index}`, mode: 0o755, contents })) },
      systemd: { units: list(3 * times, index => ({ name: `web${index}.service`, contents: SERVICE })) },
    })
  },
}

/** Adds a list with as many items as the limit on tokens leaves room for. Each has two tokens and two characters. */
function withKeys(start: string): string {
  const tokens = YAML_LIMITS.tokensMax - start.length / CHARACTERS_PER_TOKEN - 100
  return `${start}ssh_authorized_keys: [${'a,'.repeat(tokens / (2 + 2 / CHARACTERS_PER_TOKEN))}]`
}

function fill(piece: string, bytes = BYTES): string {
  return piece.repeat(Math.floor(bytes / piece.length))
}

function many(count: number, piece: (index: number) => string): string {
  return Array.from({ length: count }, (_, index) => piece(index)).join('')
}

function indent(text: string): string {
  return text.replaceAll(/^(?=.)/gm, '      ')
}

function zeros(bytes: number): string {
  return gzipSync(Buffer.alloc(bytes)).toString('base64')
}

function ignitionFiles(length: number, file: (index: number) => object): string {
  const files = Array.from({ length }, (_, index) => ({ path: `/etc/${index}`, ...file(index) }))
  return JSON.stringify({ ignition: { version: '3.3.0' }, storage: { files } })
}
