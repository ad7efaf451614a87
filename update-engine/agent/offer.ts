import { UserError } from '#lib/errors.ts'
import { printable } from '#lib/printable.ts'
import { type AppAnswer, decodeAnswer } from '../omaha/answer.ts'
import type { Choice } from '../release/choice.ts'
import { CODES } from '../release/failure.ts'
import { VERSION } from '../release/version.ts'

/** `Offer` holds an update server's answer. The server decides the timing, but signed documents decide the content. */
export type Offer =
  | { version: string; base: string | undefined; isBack?: boolean; isSoon?: boolean }
  /** A refusal is not a decision: Nebraska refuses every check of a machine whose update waits for the restart. */
  | { reason: string; isRefusal?: boolean; isSoon?: boolean }

/** Reads the answer to a check. @throws UserError when there is none in it */
export function readOffer(bytes: Uint8Array): Offer {
  const [app] = decodeAnswer(bytes)
  const check = app?.check
  if (app === undefined || check === undefined)
    throw new UserError(`the update server's response has no update check${describeStatus(app)}`)
  const soon = app.isSoon && { isSoon: true }
  if (check.status === 'noupdate')
    return {
      reason: `the update server: ${plain(('reason' in check && check.reason) || 'no update now')}`,
      ...soon,
    }
  if (!('version' in check))
    return {
      reason: `the update server refuses: ${plain(app.status === 'ok' ? check.status : app.status)}`,
      isRefusal: true,
    }
  if (!VERSION.test(check.version))
    throw new UserError(`the update server offers the invalid version '${plain(check.version)}'`)
  return {
    version: check.version,
    base: baseOf(check.codebases),
    ...(check.isBack ? { isBack: true } : {}),
    ...soon,
  }
}

function describeStatus(app: AppAnswer | undefined): string {
  return app === undefined || app.status === 'ok' ? '' : `: ${plain(app.status)}; check GROUP and APPID`
}

/** `baseOf` returns the part of a release URL before its last `release/`. Channels and roots have the same base. */
function baseOf(codebases: readonly string[]): string | undefined {
  const bases = codebases.flatMap(codebase => /^(https?:\/\/[^/].*)\/release\//i.exec(codebase)?.[1] ?? [])
  return bases[0]
}

/** `plain` makes a server's text safe to print within one line. */
function plain(text: string): string {
  return printable(text).slice(0, 300)
}

/** `codeOf` returns the error code that tells a server why its offer was rejected. */
export function codeOf(choice: Exclude<Choice, { offered: unknown }>): number {
  if (choice.obstacle === 'failed-before' || choice.obstacle === 'left') return CODES.failedBefore
  if (choice.obstacle === 'revoked') return CODES.revoked
  if (choice.obstacle === 'rollback-index') return CODES.rollbackIndex
  return CODES.offer
}
