// The lines of one instance, for a `fleetctl logs` that does not know the routes of logs.ts.

import { namespacesOf } from '#lib/apps/logs/namespaces.ts'
import { instanceOf } from '#lib/apps/names.ts'
import type { LogJournal } from '../../logs/journal.ts'
import { Refusal } from '../refusal.ts'
import { open, type Peer } from './call.ts'
import type { Route } from './server.ts'

/** `Entries` is the part of a journal that the route reads. */
export interface Entries {
  entries(query: {
    matches: string[]
    namespaces?: string[]
    from: { last: number }
    follow: boolean
    signal: AbortSignal
  }): AsyncIterable<{ text(field: string): string | undefined }>
  /** Without it the daemon has no routes for logs. */
  logs?: LogJournal
}

/** `journalRoute` serves the output of an instance: from this machine's journal, or from the appd of another. */
export function journalRoute(
  machineId: string,
  peerOf: (machineId: string) => Peer,
  journal: Entries,
): Route {
  return {
    method: 'GET',
    path: '/v1/units/*/journal',
    async answer(exchange, unit) {
      const { query, signal } = exchange
      const [machine, lines] = [query.get('machine') ?? machineId, query.get('lines') ?? '']
      if (instanceOf(unit!) === undefined) throw new Refusal(404, 'this unit does not belong to an app')
      if (!/^\d{1,6}$/.test(lines)) throw new Refusal(400, 'lines must be a number below a million')
      if (machine !== machineId) {
        // Without `machine` the other daemon reads its own journal, so no request goes round in a circle.
        query.delete('machine')
        const path = `/v1/units/${encodeURIComponent(unit!)}/journal?${query}`
        const answer = await open({ ...peerOf(machine), signal }, 'GET', path)
        return await exchange.archive(answer, 'application/x-ndjson')
      }
      const [from, follow] = [{ last: Number(lines) }, query.get('follow') === '1']
      await exchange.lines(async progress => {
        for await (const entry of journal.entries({
          matches: [`_SYSTEMD_UNIT=${unit}`],
          namespaces: namespacesOf(unit!),
          from,
          follow,
          signal,
        })) {
          // An empty line would be taken for a heartbeat.
          for (const line of (entry.text('MESSAGE') ?? '').split('\n')) progress(line || ' ')
          await exchange.drained()
        }
        return {}
      })
    },
  }
}
