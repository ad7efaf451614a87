// Rules on the folders below the top folders, whose imports arrows.ts checks.

import { resolveImport } from './arrows.ts'
import { importsOf } from './scan.ts'
import { isProduct, type Source } from './sources.ts'

/**
 * Sibling folders that import each other, mostly because a shared file lies with its first user. Files keep their
 * paths, so these pairs are tolerated. The list may only shrink.
 */
const MUTUAL: readonly string[] = [
  'build/{bootloader,disk}',
  'build/{bundle,host}',
  'build/{deb,extensions}',
  'build/{deb,host}',
  'build/{deb,rootfs}',
  'build/{deb,tools}',
  'build/{deb,variants}',
  'build/{disk,fs}',
  'build/{formats,host}',
  'build/{formats,kits}',
  'build/{host,kits}',
  'build/{host,variants}',
  'build/{release,secure-boot}',
  'build/{rootfs,variants}',
  'build/vm/{machine,qmp}',
  'daemons/cloudinit/{butane,ignition}',
  'daemons/cloudinit/{cloudconfig,source}',
  'daemons/cloudinit/{containerlinux,ignition}',
  'daemons/cloudinit/{metadata,source}',
  'daemons/cloudinit/{plan,source}',
  'daemons/etcd/{member,snap}',
  'daemons/etcd/{member,wal}',
  'daemons/etcd/{proxy,server}',
  'update-engine/{agent,extensions}',
  'update-engine/{extensions,release}',
]
const BUILD_README = 'build/README.md'

/** `checkPairs` finds sibling folders that import each other and are not listed, and listed ones that no longer do. */
export function checkPairs(sources: readonly Source[], listed: readonly string[] = MUTUAL): string[] {
  // For each pair, one import as an example of each direction.
  const pairs = new Map<string, Map<string, string>>()
  for (const { path, text } of sources.filter(
    source => isProduct(source) && !source.path.startsWith('test/'),
  ))
    for (const { specifier } of importsOf(text)) {
      const pair = pairOf(path, resolveImport(path, specifier) ?? path)
      if (pair === undefined) continue
      const directions = pairs.get(pair.name) ?? new Map<string, string>()
      pairs.set(pair.name, directions.set(pair.from, `${path} imports ${specifier}`))
    }
  const mutual = new Map([...pairs].filter(([, directions]) => directions.size === 2))
  const added = [...mutual]
    .filter(([name]) => !listed.includes(name))
    .map(([name, directions]) => `${name} import each other: ${[...directions.values()].join(', and ')}`)
  const gone = listed
    .filter(name => !mutual.has(name))
    .map(name => `${name} no longer import each other; remove the pair from test/tidy/folders.ts`)
  return [...added, ...gone]
}

/** `checkBuildReadme` compares the folders of build/ with the rows of its README. */
export function checkBuildReadme(sources: readonly Source[]): string[] {
  const readme = sources.find(({ path }) => path === BUILD_README)?.text ?? ''
  const rows = new Set([...readme.matchAll(/^\| `([\w-]+)\/` +\| \S/gm)].map(([, name]) => name!))
  const folders = new Set(sources.flatMap(({ path }) => /^build\/([^/]+)\//.exec(path)?.[1] ?? []))
  return [
    ...[...folders].filter(name => !rows.has(name)).map(name => `${BUILD_README} has no row for ${name}/`),
    ...[...rows].filter(name => !folders.has(name)).map(name => `${BUILD_README}: ${name}/ does not exist`),
  ]
}

/** The sibling folders at which two paths part. There are none if one file lies in a folder above the other. */
function pairOf(path: string, target: string): { name: string; from: string } | undefined {
  const [ours, theirs] = [path.split('/').slice(0, -1), target.split('/').slice(0, -1)]
  const depth = ours.findIndex((name, at) => name !== theirs[at])
  if (depth < 1 || depth >= theirs.length) return undefined
  const names = [ours[depth], theirs[depth]].toSorted()
  return { name: `${ours.slice(0, depth).join('/')}/{${names.join(',')}}`, from: ours[depth]! }
}
