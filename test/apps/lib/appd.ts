// An appd below a folder of its own, as a program. It ends with the test that started it.

import { UserError } from '#lib/errors.ts'
import { readIfThere } from '#lib/host/files.ts'
import { request } from '#lib/http/host/client.ts'
import { runDaemon } from '../../../daemons/apps/host/daemon.ts'
import type { ProxyPlace } from '../../../daemons/apps/ingress/host/haproxy.ts'
import { toolsBelow } from './backups.ts'
import { journalIn } from './journal.ts'

export interface AppdSettings {
  root: string
  hostName: string
  docker: string[]
  roundMs: number
  port: number
  /** By the IP address that fleet gives a machine, the port of its appd on the loopback. */
  ports: Record<string, number>
  /** Without it, the machine lacks the extension ingress. */
  proxy?: Pick<ProxyPlace, 'nameServer' | 'addresses' | 'webOffset' | 'haproxy' | 'uacme'> | undefined
  /** The port of the mock's name servers, and by each IP address of fleet that of its proxy. */
  zone?: { port: number; proxies: Record<string, string> } | undefined
}

/** `journalFile` names the file that stands in for a unit's journal. */
export function journalFile(root: string, unit: string): string {
  return `${root}/journal/${unit}`
}

if (import.meta.main) {
  const { port, ports, proxy, zone, ...settings } = JSON.parse(process.argv[2]!) as AppdSettings
  const { root } = settings
  const ending = new AbortController()
  process.once('SIGTERM', () => ending.abort())
  process.stdin.once('close', () => ending.abort()).resume()
  const status = await runDaemon(
    [{ host: '127.0.0.1', port }, { path: `${root}/run/appd.sock` }],
    ending.signal,
    {
      ...settings,
      fleetUnit: '',
      backup: toolsBelow(root),
      proxy: {
        ...(proxy ?? { nameServer: '', addresses: [], webOffset: 0, haproxy: '', uacme: '' }),
        folder: `${root}/run/ingress`,
        hook: `${root}/hook`,
        master: `${root}/run/master.sock`,
        async control(verb) {
          // The test stands in for systemd, so that the proxy outlives this daemon.
          const { status } = await request({
            method: 'POST',
            url: `http://test/${verb}`,
            socketPath: `${root}/run/ingress.sock`,
          })
          if (status !== 200) throw new UserError(`ingress.service does not ${verb}`)
        },
      },
      dns: {
        webOf: ip => ({ host: zone!.proxies[ip]!, port: proxy!.webOffset + 80 }),
        resolvers: [`127.0.0.1:${zone?.port}`],
        port: zone?.port ?? 0,
      },
      addressOf: ip => ({ host: '127.0.0.1', port: ports[ip]! }),
      lastLines: async (unit, count) =>
        ((await readIfThere(journalFile(root, unit)))?.toString() ?? '').split('\n').slice(-count),
      journal: {
        logs: journalIn(journalFile(root, '')),
        async *entries({ matches, from }) {
          const text = (await readIfThere(journalFile(root, matches[0]!.split('=')[1]!)))?.toString() ?? ''
          for (const line of text.split('\n').slice(-from.last - 1, -1)) yield { text: () => line }
        },
      },
      log: line => void process.stderr.write(`${line}\n`),
    },
  )
  process.exit(status)
}
