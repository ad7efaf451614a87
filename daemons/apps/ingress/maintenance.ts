// The lines of HAProxy's configuration for maintenance. Every route has them, and a weight is the switch: after a reload
// the old process would pass one more request of each idle connection to the app, and a weight reaches that process too.

import type { Destination } from '#lib/apps/ingress/wants.ts'
import { HELD } from './servers.ts'
import { type Keep, word } from './words.ts'

const RETRY_AFTER_SECONDS = 300
const OWN_PAGE = `<!doctype html>
<html lang="en">
<meta name="viewport" content="width=device-width">
<title>Down for maintenance</title>
<body style="font-family: sans-serif; margin: 20vh 1em; text-align: center">
<h1>Down for maintenance</h1>
<p>Please try again in a few minutes.</p>
`
/** The frontend answers challenges, unless no app needs it to. An app may then order certificates of its own. */
const CHALLENGE = `{ path -m reg '^/\\.well-known/acme-challenge/[A-Za-z0-9_-]+$' }`

/** `maintenanceRules` come after a route's guard, so that a private site's page is private too. */
export function maintenanceRules({ app, maintenance, hasAccessLog }: Destination, keep: Keep): string[] {
  const when = `if { nbsrv(${switchOf(app)}) eq 0 } !${CHALLENGE}`
  // HAProxy sends a `file` as it is, and reads nothing in it.
  const page = keep(maintenance?.page ?? OWN_PAGE, 'html')
  return [
    `http-request ${hasAccessLog ? 'set-var(txn.kind) str(maintenance)' : 'set-log-level silent'} ${when}`,
    `http-request return status 503 content-type 'text/html; charset=utf-8' file ${page} hdr Retry-After ${RETRY_AFTER_SECONDS} hdr Cache-Control no-store ${when}`,
  ]
}

/** `maintenanceSections` returns a backend for each app. No request goes there. */
export function maintenanceSections(routes: readonly Destination[]): string[][] {
  return [...new Map(routes.map(({ app, maintenance }) => [app, maintenance]))].map(([app, maintenance]) => [
    `backend ${switchOf(app)}`,
    `server open 127.0.0.1:1${maintenance ? HELD : ''}`,
  ])
}

function switchOf(app: string): string {
  return `maintenance.${word(app)}`
}
