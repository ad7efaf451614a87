// An appd as in test/apps/lib/appd.ts, whose journals can be followed, and whose disk is that of the file `ROOT/disk`.

import files from 'node:fs/promises'
import { syncBuiltinESMExports } from 'node:module'
import { setTimeout as pause } from 'node:timers/promises'
import { readIfThere } from '#lib/host/files.ts'
import { runDaemon } from '../../daemons/apps/host/daemon.ts'
import { systemSurroundings } from '../../daemons/apps/host/surroundings.ts'
import { type AppdSettings, journalFile } from '../apps/lib/appd.ts'

const POLL_MS = 50

const { port, ports, ...settings } = JSON.parse(process.argv[2]!) as AppdSettings
const { root } = settings
const linesOf = async (unit: string): Promise<string[]> =>
  ((await readIfThere(journalFile(root, unit)))?.toString() ?? '').split('\n').slice(0, -1)

// A full disk of the host would be a trouble on the page.
const { statfs } = files
Object.assign(files, {
  statfs: async (path: string) =>
    path === `${root}/var`
      ? JSON.parse(await files.readFile(`${root}/disk`, 'utf8'))
      : statfs(`${root}/none`),
})
syncBuiltinESMExports()

const ending = new AbortController()
process.stdin.once('close', () => ending.abort()).resume()
const status = await runDaemon(
  [{ host: '127.0.0.1', port }, { path: `${root}/run/appd.sock` }],
  ending.signal,
  {
    ...systemSurroundings(),
    ...settings,
    fleetUnit: '',
    proxy: { ...systemSurroundings().proxy, folder: `${settings.root}/none`, hook: `${settings.root}/none` },
    addressOf: ip => ({ host: '127.0.0.1', port: ports[ip]! }),
    lastLines: async (unit, count) => (await linesOf(unit)).slice(-count),
    journal: {
      async *entries({ matches, from, follow, signal }) {
        const unit = matches[0]!.split('=')[1]!
        let at = Math.max(0, (await linesOf(unit)).length - from.last)
        do {
          for (const line of (await linesOf(unit)).slice(at)) {
            at++
            yield { text: () => line, realtime: BigInt(Date.now()) * 1000n }
          }
          await pause(POLL_MS)
        } while (follow && !signal.aborted)
      },
    },
  },
)
process.exit(status)
