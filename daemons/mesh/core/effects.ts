// The contract between the core and its host. The host calls `start` once, and then `step` for each input.
//
// 1. Give `step` the time of a clock that never goes back, and a `tick` at once and then every TICK_MS.
// 2. Run effects in order, those of one step after those of the step before. Finish `save` and `apply` before the next
//    effect begins; only begin the others. So a roster is on disk and in the kernel before anybody sees it, and a
//    removed machine has lost its tunnel before the new secret is sent.
// 3. If `save` or `apply` fails, run no later effect: try again, or exit.
// 4. End each `knock`, `poll` and `probe` with exactly one input of its `id`, at the latest after `timeoutMs`.
// 5. Give each `knock`, `poll` and `command` input an `id` that this process has not used. The core ends each with
//    exactly one effect of that `id`. Drop the effect if the asker has gone.
// 6. Open the door with `secretOf(state)` as it is at the handshake, and name that secret in the `knock` input.
// 7. Take `from` of a `poll` from the socket. The firewall lets only the tunnel reach that port, so it is true.
// 8. Give `seeds` once even if there are none or they cannot be read, and again when they change.
// 9. While the view is not `closed`, give `handshakes` every second or two.
// 10. Log no input and no effect but `log`: they hold secrets.

import type { Command, Result } from './commands.ts'
import type { Report, Saved, Settings, View } from './types.ts'

export const TICK_MS = 500

/** `Boot` is what the host knows when the daemon starts. */
export interface Boot {
  readonly settings: Settings
  /** Undefined if state.json is missing or broken. */
  readonly saved: Saved | undefined
  /** The public key. */
  readonly key: string
  /** Those of the settings, or else the source of the default route. */
  readonly addresses: readonly string[]
  /** The host name. The core makes a valid name of whatever it is. */
  readonly name: string
  readonly machine: string
  /** The kernel's present state, so that a restart of the daemon on an open machine takes no route away. */
  readonly handshakes: Handshakes
  /** The first report, so that a restart of the daemon takes no name away. */
  readonly report: Report
  /** Gives 32 bytes of a secure generator, as hex. */
  readonly random: () => string
}

/** The output of `wg show mesh0 latest-handshakes`, by key. The core only looks whether a number changes; 0 is none. */
export type Handshakes = ReadonlyMap<string, number>

export type KnockOutcome =
  /** `address` is the IPv4 address that the socket was connected to. */
  | { readonly kind: 'answer'; readonly line: string; readonly address: string }
  | { readonly kind: 'another-secret' }
  | { readonly kind: 'no-answer' }

export type PollOutcome =
  | { readonly kind: 'answer'; readonly body: string }
  /** Status 304. */
  | { readonly kind: 'unchanged' }
  /** Any other status, an error or the timeout. */
  | { readonly kind: 'failed' }

export type Input =
  | { readonly kind: 'tick' }
  /** All seeds besides `join`, each as `HOST` or `HOST:PORT` of its door. Invalid ones and loopback are ignored. */
  | { readonly kind: 'seeds'; readonly hosts: readonly string[]; readonly outside?: readonly string[] }
  | { readonly kind: 'handshakes'; readonly handshakes: Handshakes }
  /** Somebody has sent a line to the door. */
  | {
      readonly kind: 'knock'
      readonly id: number
      readonly from: string
      readonly secret: string
      readonly line: string
    }
  /** Somebody asks `GET /v1/state`; `after` is empty if the query has none. */
  | { readonly kind: 'poll'; readonly id: number; readonly from: string; readonly after: string }
  | { readonly kind: 'knocked'; readonly id: number; readonly outcome: KnockOutcome }
  | { readonly kind: 'polled'; readonly id: number; readonly outcome: PollOutcome }
  | { readonly kind: 'probed'; readonly id: number; readonly outcome: 'connected' | 'refused' | 'silent' }
  /** This machine's whole report. One with the same content as the last changes nothing. */
  | { readonly kind: 'report'; readonly report: Report }
  | { readonly kind: 'block'; readonly block: string | null }
  | { readonly kind: 'command'; readonly id: number; readonly command: Command }

export type Effect =
  /** Replace state.json durably. */
  | { readonly kind: 'save'; readonly text: string }
  /** Make the kernel and the names follow the view. Remove the peers in `reset` from WireGuard, and add them again. */
  | { readonly kind: 'apply'; readonly view: View; readonly reset: readonly string[] }
  /** Send the line and a newline to that door, and read one line. */
  | {
      readonly kind: 'knock'
      readonly id: number
      readonly host: string
      readonly port: number
      readonly secret: string
      readonly line: string
      readonly timeoutMs: number
    }
  /** Ask `GET http://ADDRESS:2383/v1/state?after=AFTER`; `after` needs no escaping. */
  | {
      readonly kind: 'poll'
      readonly id: number
      readonly address: string
      readonly after: string
      readonly timeoutMs: number
    }
  /** Make a new connection to port 2383, and close it. */
  | { readonly kind: 'probe'; readonly id: number; readonly address: string; readonly timeoutMs: number }
  /** Send the line and a newline, or nothing if it is null, and close. */
  | { readonly kind: 'answer-knock'; readonly id: number; readonly line: string | null }
  /** The body is empty unless the status is 200. */
  | {
      readonly kind: 'answer-poll'
      readonly id: number
      readonly status: 200 | 304 | 403
      readonly body: string
    }
  | { readonly kind: 'answer-command'; readonly id: number; readonly result: Result }
  /** Tell systemd. It comes once. */
  | { readonly kind: 'ready' }
  | { readonly kind: 'log'; readonly line: string }
