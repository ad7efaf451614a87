// Starts a program of Orlop on the Node that package.json pins, which comes from npm too. A host that cannot run
// that Node runs the programs that neither build nor boot on its own.
//
// In a checkout node_modules may be missing or stale: it is put right here, so `npm start` and `npm test` are the only
// commands anybody needs. Plain JavaScript on purpose: it runs before anything is installed, on the Node that the host
// has. One that is too old has to be able to read this file to say so: no syntax that Node 12 does not know.
//
//   node build/cli/launch.mjs PROGRAM.ts [ARGUMENT]...

import { spawn } from 'node:child_process'
import { existsSync, readFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { constants } from 'node:os'
import { dirname, join, resolve } from 'node:path'
import { fileURLToPath } from 'node:url'
import { install } from './install.mjs'
import { hostObstacle, libraryObstacle, refuseLibraries } from './platform.mjs'

export const root = resolve(dirname(fileURLToPath(import.meta.url)), '../..')

/** The program of the script `prepare`, which needs no development package, and runs on any host. */
const PREPARE = 'build/bundle/host/package.ts'
const PINNED = `node-linux-${process.arch}`
const NO_PINNED_NODE = {
  reason: `the optional npm package ${PINNED} is missing`,
  refusal: `the npm package ${PINNED} is missing; install Orlop again, with --include=optional`,
  allowsOwnNode: true,
}

/**
 * Runs a program of ours in place of this process as far as Node can: same stdio, signals and exit status.
 *
 * @param program its path from the root
 * @param options `tests`: it needs what only tests and benchmarks import; `portable`: it neither builds nor
 *   boots; `env`: more of the environment
 */
export function launch(program, args, options = {}) {
  const { node, env } = prepareHost(program, options)
  const child = spawn(node, ['--disable-warning=ExperimentalWarning', join(root, program), ...args], {
    stdio: 'inherit',
    env: Object.assign({}, process.env, options.env, env),
  })
  // A terminal's ^C already reaches the child; what is sent to this process alone is handed on. The child decides.
  for (const signal of ['SIGTERM', 'SIGHUP']) process.on(signal, () => child.kill(signal))
  process.on('SIGINT', () => {
    if (!process.stdin.isTTY) child.kill('SIGINT')
  })
  child.on('error', error => refuse(`cannot start ${node}: ${error.message}`))
  child.on('exit', (code, signal) => process.exit(signal ? 128 + constants.signals[signal] : code))
}

function refuse(problem) {
  process.stderr.write(`orlop: ${problem}\n`)
  process.exit(1)
}

/** `prepareHost` installs what is missing and chooses the Node, or ends the process with a refusal. */
function prepareHost(program, options) {
  const obstacle = hostObstacle()
  const own = obstacle && ownNode(obstacle, options)
  // `npm run` starts this on the pinned Node, which after `git pull` may be the last one until it is installed anew.
  const isPinned = process.execPath.startsWith(join(root, 'node_modules', PINNED))
  const problem = (!isPinned && tooOld()) || install(root, options.tests !== false, !own) || absent(program)
  if (problem) refuse(problem)
  if (own) return own
  const node = pinnedNode()
  if (!node) return ownNode(NO_PINNED_NODE, options)
  const lacking = libraryObstacle(refuseLibraries(node))
  return lacking ? ownNode(lacking, options) : { node }
}

/** `ownNode` chooses the host's Node for a portable program, and refuses any other program. */
function ownNode({ reason, refusal, allowsOwnNode }, { portable, env = {} }) {
  if (!allowsOwnNode) refuse(refusal)
  const call = env.ORLOP_COMMAND || 'npm run orlop --'
  if (!portable) refuse(`${refusal}. \`${call} cluster\` works here: it builds on a server`)
  const problem = tooOld(` (${reason})`)
  if (problem) refuse(problem)
  return { node: process.execPath, env: { ORLOP_CANNOT_BUILD: reason } }
}

/** npm passes over an optional package in silence, also when its download fails. */
function pinnedNode() {
  try {
    return createRequire(import.meta.url).resolve(`${PINNED}/bin/node`)
  } catch (error) {
    if (error.code !== 'MODULE_NOT_FOUND') throw error
    return undefined
  }
}

function tooOld(why = '') {
  const [needed] = /\d+/.exec(JSON.parse(readFileSync(join(root, 'package.json'), 'utf8')).engines.node)
  if (Number(process.versions.node.split('.')[0]) >= Number(needed)) return undefined
  return `Node ${process.versions.node} is too old${why}; install Node ${needed} or newer (https://nodejs.org)`
}

/** npm builds the package's files when it packs a git repository, unless scripts are disabled. */
function absent(program) {
  if (existsSync(join(root, program))) return undefined
  return `${join(root, program)} is missing; install Orlop again, from git with --ignore-scripts=false`
}

if (process.argv[1] && resolve(process.argv[1]) === fileURLToPath(import.meta.url)) {
  const [program, ...args] = process.argv.slice(2)
  if (!program) {
    process.stderr.write('usage: node build/cli/launch.mjs PROGRAM.ts [ARGUMENT]...\n')
    process.exit(2)
  }
  // pnpm passes on the `--` that npm removes. npm runs `prepare` after `npm ci --omit=dev` too.
  launch(program, args[0] === '--' ? args.slice(1) : args, {
    tests: program !== PREPARE,
    portable: program === PREPARE,
  })
}
