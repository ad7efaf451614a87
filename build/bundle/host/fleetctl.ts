import { build } from 'esbuild'
import { DAEMONS, PROGRAMS, root } from '../../place.ts'
import { pageInside } from './page.ts'

/**
 * `PRELUDE` runs before the bundle. On an older Node it hands over to the one that npm has installed beside the
 * package, and without that it says what is needed. Inside the package it hands over to the program that finds the
 * cluster by itself; in a checkout to its source, which is never stale.
 */
const PRELUDE = `#!/usr/bin/env node
'use strict'
if (parseInt(process.versions.node, 10) < 26) {
  const refuse = () => {
    console.error('fleetctl needs Node 26 or newer, and this is ' + process.versions.node + '; install it from https://nodejs.org')
    process.exit(1)
  }
  let node
  try { node = require.resolve('node-linux-' + process.arch + '/bin/node') } catch (_) { refuse() }
  if (node === process.execPath) refuse()
  const child = require('child_process').spawn(node, process.argv.slice(1), { stdio: 'inherit' })
  for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP']) process.on(signal, () => child.kill(signal))
  child.on('error', refuse)
  child.on('exit', (code, signal) => process.exit(signal ? 128 + require('os').constants.signals[signal] : code))
  return
}
{
  const { existsSync } = require('fs')
  const [source, bundle] = ['../${PROGRAMS.laptop}', 'laptop.js'].map(name => require('path').join(__dirname, name))
  const own = existsSync(require('path').join(__dirname, '${DAEMONS}')) && [source, bundle].find(existsSync)
  if (own) {
    process.removeAllListeners('warning')
    return import(require('url').pathToFileURL(own))
  }
}`

/**
 * `bundleFleetctl` makes the command `fleetctl`: one file, which runs on any system. It is CommonJS, because an older
 * Node refuses a module that imports a newer function before it runs the module's first line.
 */
export async function bundleFleetctl(outfile: string): Promise<void> {
  const contents = `require('./${PROGRAMS.fleetctl}').main(process.argv.slice(2)).then(status => process.exit(status))`
  await build({
    absWorkingDir: root,
    stdin: { contents, resolveDir: root },
    outfile,
    bundle: true,
    platform: 'node',
    format: 'cjs',
    // An older Node has to parse the whole file before it can run the prelude.
    target: 'node12',
    supported: { 'dynamic-import': false },
    define: { 'import.meta.main': 'false' },
    banner: { js: PRELUDE },
    logLevel: 'warning',
    plugins: [pageInside([])],
  })
}
