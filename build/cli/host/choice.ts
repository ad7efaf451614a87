// Which cluster a command means.

import { lstat, readdir } from 'node:fs/promises'
import { dirname, join, relative, resolve } from 'node:path'
import { errorCode, UserError } from '#lib/errors.ts'
import { printable } from '#lib/printable.ts'
import { UsageError } from '../command.ts'

export type Choice = { kind: 'folder'; path: string } | { kind: 'local' }

const USUAL_NAME = 'cluster'
/** A folder with one of these is a cluster's, also if the rest is lost. A program's own `cluster/` has none. */
const SIGNS = ['cluster.yml', 'known_hosts', 'authorized_keys', 'applied', 'user-data.yml', 'deploy_keys']

/**
 * `chooseCluster` takes the flags, else ORLOP_CLUSTER, else the folder here or above, else the virtual machines.
 *
 * @throws UserError where a mistake could lead to another cluster than the user means
 */
export async function chooseCluster(
  flags: { cluster?: string | undefined; isLocal?: boolean } = {},
): Promise<Choice> {
  if (flags.isLocal && flags.cluster !== undefined)
    throw new UsageError('--cluster and --local name two clusters', 'leave one out')
  if (flags.isLocal) return { kind: 'local' }
  const named = flags.cluster ?? process.env.ORLOP_CLUSTER
  // With `ORLOP_CLUSTER=$STAGING` and a variable that is not set, the next choice would be production.
  if (named?.trim() === '')
    throw new UsageError(
      `${flags.cluster === undefined ? 'ORLOP_CLUSTER' : '--cluster'} has an empty value`,
      `name the cluster's folder, or ${flags.cluster === undefined ? 'unset it' : 'leave the flag out'}`,
    )
  const path = named === undefined ? await findFolder() : resolve(named)
  return path === undefined ? { kind: 'local' } : { kind: 'folder', path }
}

/** `flagsFor` returns the flags without which a command would reach another cluster. */
export async function flagsFor(choice: Choice): Promise<string[]> {
  // `cluster create` has yet to make this folder.
  const isHere = choice.kind === 'folder' && choice.path === resolve(USUAL_NAME)
  if (isHere && process.env.ORLOP_CLUSTER === undefined) return []
  const usual = await chooseCluster().catch(() => undefined)
  if (choice.kind === 'local') return usual?.kind === 'local' ? [] : ['--local']
  return usual?.kind === 'folder' && usual.path === choice.path ? [] : ['--cluster', shownPath(choice.path)]
}

/** `shownPath` writes a folder as the user would type it here. */
export function shownPath(path: string): string {
  const near = relative('', path) || '.'
  return printable(near.length <= path.length ? near : path)
}

/** `folderHint` says how to reach the servers, for a command that has found no virtual machine. */
export async function folderHint(command: string): Promise<string | undefined> {
  const choice = await chooseCluster().catch(() => undefined)
  if (choice?.kind !== 'folder') return undefined
  return `for the servers of ${shownPath(choice.path)}/ run \`npm run orlop -- ${command}\``
}

/** `standWhereTyped` undoes that npm runs scripts in the checkout. */
export function standWhereTyped(): void {
  if (process.env.npm_lifecycle_event === 'orlop' && process.env.INIT_CWD) process.chdir(process.env.INIT_CWD)
}

/** Outside a git repository only this folder counts: the ones above may belong to another project. */
async function findFolder(): Promise<string | undefined> {
  const here = process.cwd()
  for (const place of await upToGitRoot(here)) {
    const path = join(place, USUAL_NAME)
    if (!(await isClusterFolder(path))) continue
    // Anybody can make /tmp/.git and /tmp/cluster, and a deploy would send the app's secrets to their servers.
    const { uid } = await lstat(path)
    if (place !== here && uid !== 0 && uid !== process.getuid?.())
      throw new UserError(
        `${shownPath(path)} belongs to another user`,
        'if you trust it, name it with --cluster',
      )
    return path
  }
  return undefined
}

async function upToGitRoot(here: string): Promise<string[]> {
  const places: string[] = []
  for (let place = here; place !== places.at(-1); place = dirname(place)) {
    places.push(place)
    if (await exists(join(place, '.git'))) return places
  }
  return [here]
}

/** An empty folder may be a submodule that was not fetched, and a link may lead to a disk that is not mounted. */
async function isClusterFolder(path: string): Promise<boolean> {
  if (!(await exists(path))) return false
  try {
    const names = await readdir(path)
    return names.length === 0 || names.some(name => SIGNS.includes(name))
  } catch (error) {
    return errorCode(error) !== 'ENOTDIR'
  }
}

function exists(path: string): Promise<boolean> {
  return lstat(path).then(
    () => true,
    () => false,
  )
}
