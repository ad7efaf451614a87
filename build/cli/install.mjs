// Installs node_modules of a checkout, for launch.mjs: see there for the syntax.

import { spawnSync } from 'node:child_process'
import { closeSync, existsSync, openSync, readFileSync, unlinkSync } from 'node:fs'
import { join } from 'node:path'

const LOCK = 'package-lock.json'
/** npm writes what it has installed here, when all of it is there. */
const INSTALLED = 'node_modules/.package-lock.json'
/** Without a network npm would try for minutes. */
const RETRY_MS_MIN = 1000
const RETRY_MS_MAX = 5000
/** Disk space for the packages and npm's cache. */
const SPACE = '1 GB'

/**
 * Makes sure that node_modules has what package-lock.json names, and adds what is missing.
 *
 * @param tests whether to include the packages that only tests and benchmarks import
 * @param linksCommands whether to fill node_modules/.bin. `npm run` takes `node` from there, even if it cannot start
 * @returns what is wrong and what to do about it; undefined when all is there
 */
export function install(root, tests, linksCommands = true) {
  // The npm package has no lock: npm has installed everything beside it.
  if (!existsSync(join(root, LOCK)) || missing(root, tests).length === 0) return undefined
  // npm prepares a git URL with a second npm. With -g that one replaces the folder that the first is writing to.
  if (process.env._PACOTE_NO_PREPARE_ && process.env.npm_config_global === 'true')
    return 'npm cannot build a git URL with -g; run `npm install -g "$(npm pack -s URL)"`'
  // The kernel holds this lock for as long as this process or its npm has the folder open, and not a moment longer.
  const folder = openSync(root, 'r')
  try {
    if (flock(folder, '-n') === 1) {
      process.stderr.write('orlop: waiting for another process that is installing npm packages here\n')
      flock(folder, '-x')
    }
    return missing(root, tests).length === 0 ? undefined : runNpm(root, tests, folder, linksCommands)
  } finally {
    closeSync(folder)
  }
}

/** The packages of the lock that are not installed, by their paths. */
export function missing(root, tests) {
  const wanted = JSON.parse(readFileSync(join(root, LOCK), 'utf8')).packages
  const installed = readInstalled(root)
  return Object.keys(wanted).filter(path => {
    const one = wanted[path]
    // Links lead to folders of this repository, and are made with the rest.
    if (!path.includes('node_modules/') || one.link || (one.dev && !tests) || !fits(one)) return false
    const found = installed[path]
    return !found || found.integrity !== one.integrity || !existsSync(join(root, path, 'package.json'))
  })
}

/** A list that is not there, or that a killed npm has left half written, names nothing. */
function readInstalled(root) {
  try {
    return JSON.parse(readFileSync(join(root, INSTALLED), 'utf8')).packages
  } catch (error) {
    if (error.code === 'ENOENT' || error instanceof SyntaxError) return {}
    throw error
  }
}

/** Packages with native parts are in the lock for every system. npm's --os and --cpu reach its scripts as variables. */
function fits({ os, cpu, libc }) {
  const allows = (list, value) => list === undefined || list.includes(value)
  const { npm_config_os, npm_config_cpu } = process.env
  // Only packages for tests name a C library, and tests run only with glibc.
  return (
    allows(os, npm_config_os || process.platform) &&
    allows(cpu, npm_config_cpu || process.arch) &&
    allows(libc, 'glibc')
  )
}

/** Exit status of flock(1) on an open folder; undefined on a host without it, where nothing is locked. */
function flock(folder, how) {
  return spawnSync('flock', [how, '3'], { stdio: ['ignore', 'ignore', 'ignore', folder] }).status
}

function runNpm(root, tests, folder, linksCommands) {
  process.stderr.write('orlop: installing npm packages from package-lock.json (once)\n')
  // Adding only the test packages leaves the rest in place, because a running build may be using it.
  const how = missing(root, false).length === 0 ? ['install', '--no-save'] : ['ci']
  // `npm ci` begins by removing everything. Should it be killed then, the list must not have outlived what it names.
  if (how[0] === 'ci' && existsSync(join(root, INSTALLED))) unlinkSync(join(root, INSTALLED))
  // No install scripts: every native part we use comes prebuilt inside its package. NODE_ENV must not decide.
  const flags = ['--ignore-scripts', '--no-audit', '--no-fund', '--no-update-notifier', '--loglevel=error']
  const retries = [`--fetch-retry-mintimeout=${RETRY_MS_MIN}`, `--fetch-retry-maxtimeout=${RETRY_MS_MAX}`]
  // `npm install -g` hands its own settings down to the scripts it runs, and so to this npm.
  const here = ['--global=false', '--location=project', '--install-links=false']
  const which = tests ? '--include=dev' : '--omit=dev'
  const parts = ['--include=optional', ...(linksCommands ? [] : ['--no-bin-links'])]
  const result = spawnSync('npm', [...how, which, ...flags, ...parts, ...here, ...retries], {
    cwd: root,
    stdio: ['ignore', 'ignore', 'pipe', folder],
    encoding: 'utf8',
  })
  if (result.error)
    return `cannot run npm (${result.error.code}); install it, on Debian with \`apt install npm\``
  if (result.status !== 0) return explain(result.stderr)
  // On a full disk npm cuts files short, and calls that a success. So it does when an optional package does not come.
  const left = missing(root, tests).length
  return left
    ? `npm left out ${left} packages; check the network, free ${SPACE} below ${root}, and run the same command again`
    : undefined
}

/** Condenses npm's error output to one line that says what to do. */
export function explain(text) {
  const find = pattern => (pattern.exec(text) || [])[1]
  const code = find(/^npm \S+ code (\S+)/m) || 'no reason given'
  const path = find(/^npm \S+ path (.+)/m)
  if (/^(E(AI_AGAIN|CONN|HOST|NET|NOTFOUND|TIMEDOUT)|ERR_SOCKET)/.test(code))
    return `npm cannot reach its registry (${code}); check the network and \`npm config get registry\``
  if (/^(ENOSPC|EDQUOT)/.test(code))
    return `the disk is full (${code}${path ? ` at ${path}` : ''}); free ${SPACE}`
  if (/^(EACCES|EPERM|EROFS)/.test(code) && path)
    return `npm cannot write ${path} (${code}); run this as the owner of the folder, or in a copy of your own`
  const log = find(/A complete log of this run can be found in: (.+)/)
  return `npm cannot install the packages (${code})${log ? `; see ${log}` : ''}`
}
