import { createHash } from 'node:crypto'
import t from 'tap'
import { candidateFrom, PackageIndex } from '../deb/index.ts'
import { lockedOf } from '../deb/lock.ts'
import { resolveGroup } from '../deb/resolve.ts'
import { lockHolding, ownersRequests } from './hold.ts'

/** A package is `SOURCE/NAME VERSION`, and then its other fields. */
function stanzaOf(line) {
  const [, source, name, version, more] = /^(\S+)\/(\S+) (\S+) ?(.*)$/.exec(line)
  const sha256 = createHash('sha256').update(`${name} ${version}`).digest('hex')
  const file = `Filename: pool/main/x/${source}/${name}.deb\nSize: 1\nSHA256: ${sha256}`
  return `Package: ${name}\nVersion: ${version}\nArchitecture: amd64\n${more && `${more}\n`}${file}`
}

const OLD = [
  'grub2/grub-common 1',
  'grub-signed/grub-signed 1 Depends: grub-common (= 1)',
  'openssl/libssl 1',
  'openssh/sshd 1 Depends: libssl (>= 1)',
  'jq/jq 2 Depends: libjq (= 2)',
  'jq/libjq 2',
  'linux-signed-amd64/linux-image-amd64 1 Depends: linux-image-1 (= 1)',
  'linux-signed-amd64/linux-image-1 1',
]
const GROUPS = {
  root: { wanted: ['grub-signed', 'jq', 'sshd'], closure: true, follow: [], exclude: {} },
  kernel: { wanted: ['linux-image-amd64'], closure: false, follow: ['linux-image-*'], exclude: {} },
}

function archiveOf(lines, date) {
  const index = new PackageIndex()
  index.add('trixie', lines.map(stanzaOf).join('\n\n'), 'amd64')
  const resolve = () => ({
    suites: [{ name: 'trixie', archive: 'main', date }],
    packages: Object.values(GROUPS).flatMap(group =>
      resolveGroup(index, group, 'amd64', 'group').map(lockedOf),
    ),
  })
  return { index, resolve }
}

/** The mirror has `uploads` in place of the packages of those names, and lacks the ones in `gone`. */
async function resolved(uploads, { requests = [], gone = [], describe } = {}) {
  const nameOf = line => line.split(/[/ ]/)[1]
  const left = OLD.filter(line => ![...uploads.map(nameOf), ...gone].includes(nameOf(line)))
  const { index, resolve } = archiveOf([...left, ...uploads], 20)
  const baseline = archiveOf(OLD, 10).resolve()
  const fromFiles = async kept =>
    kept.map(item => candidateFrom(item, stanzaOf(OLD.find(line => nameOf(line) === item.name))))
  const holding = {
    baseline,
    requests,
    metas: ['linux-image-amd64'],
    describe: describe ?? fromFiles,
  }
  const { lock, holds } = await lockHolding(index, resolve, holding)
  const changed = lock.packages.filter(({ sha256 }) => !baseline.packages.some(old => old.sha256 === sha256))
  return {
    lock,
    changed: changed.map(({ name, version }) => `${name} ${version}`),
    held: holds.map(({ source, from, to, cause, why }) => `${source} ${from}, not ${to}: ${cause}: ${why}`),
  }
}

const SSHD = 'openssh/sshd 2 Depends: libssl (>= 1)'
const KERNEL = [
  'linux-signed-amd64/linux-image-amd64 2 Depends: linux-image-2 (= 2)',
  'linux-signed-amd64/linux-image-2 2',
]
const CASES = {
  'nothing is held without a reason': [[SSHD, ...KERNEL], {}, ['sshd 2', 'linux-image-2 2'], []],
  'GRUB comes before its signed package': [
    [SSHD, 'grub2/grub-common 2'],
    {},
    ['sshd 2'],
    ['grub2 1, not 2: dependencies: grub-signed needs grub-common (= 1), but grub-common is at 2'],
  ],
  'an upload is withdrawn': [
    [SSHD, 'jq/jq 1 Depends: libjq (= 1)', 'jq/libjq 1'],
    {},
    ['sshd 2'],
    ['jq 2, not 1: withdrawn: the mirror has only the older 1'],
  ],
  'a source is removed': [
    [SSHD],
    { gone: ['jq', 'libjq'] },
    ['sshd 2'],
    ['jq 2, not : withdrawn: no suite has a package jq'],
  ],
  'a new dependency lacks one of its own': [
    [SSHD, 'jq/jq 3 Depends: libonig', 'onig/libonig 1 Depends: libnone'],
    {},
    ['sshd 2'],
    ['jq 2, not 3: dependencies: libonig needs libnone, but no suite has libnone'],
  ],
  'an upload breaks another package': [
    [SSHD, 'openssl/libssl 2 Breaks: jq (<< 3)'],
    {},
    ['sshd 2'],
    ['openssl 1, not 2: dependencies: libssl conflicts with jq (<< 3)'],
  ],
  'the kernel is held, although its name has changed and the old one has left the index': [
    [SSHD, ...KERNEL],
    { requests: ownersRequests(['linux']), gone: ['linux-image-1'] },
    ['sshd 2'],
    ['linux 1, not 2: owner: "hold" in cluster.yml names it'],
  ],
  "the kernel's meta package comes before the kernel": [
    [SSHD, KERNEL[0]],
    {},
    ['sshd 2'],
    [
      'linux 1, not 2: dependencies: linux-image-amd64 needs linux-image-2 (= 2), but no suite has linux-image-2',
    ],
  ],
  'a package that needs the newer version of a held one is held too': [
    ['openssh/sshd 2 Depends: libssl (>= 2)', 'openssl/libssl 2', ...KERNEL],
    { requests: ownersRequests(['libssl']) },
    ['linux-image-2 2'],
    [
      'openssl 1, not 2: owner: "hold" in cluster.yml names it',
      'openssh 1, not 2: dependencies: sshd needs libssl (>= 2), but libssl is at 1',
    ],
  ],
  'a higher version than the refused one is taken': [
    [SSHD, 'openssl/libssl 3'],
    { requests: ['openssh', 'openssl'].map(source => ({ source, upTo: '2', cause: 'back', why: 'so' })) },
    ['libssl 3'],
    ['openssh 1, not 2: back: so'],
  ],
}

for (const [name, [uploads, options, changed, held]] of Object.entries(CASES))
  t.test(name, async t => {
    const { lock: _, ...found } = await resolved(uploads, options)
    t.strictSame(found, { changed, held })
  })

t.test("a held package has its old index's date, by which the snapshot service finds it", async t => {
  const { lock } = await resolved([SSHD], { requests: ownersRequests(['sshd']) })
  t.strictSame(
    lock.packages.flatMap(({ name, date }) => (date ? [[name, date]] : [])),
    [['sshd', 10]],
  )
})

t.test('an archive that no hold mends is still an error', async t => {
  await t.rejects(
    resolved(['grub2/grub-common 2'], { describe: async () => [] }),
    /grub-signed needs grub-common/,
  )
})
