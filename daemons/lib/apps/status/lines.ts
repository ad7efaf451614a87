import { printable } from '../../printable.ts'
import { containerName, type Instance } from '../names.ts'
import { variablesOf } from '../plan/changes.ts'
import type { Service } from '../revision.ts'

/** The start of the line that a unit prints while it waits for a failing health check. */
export const UNHEALTHY = 'the container is not healthy yet'

/** The start of the line that a unit prints while it waits for a port. */
export const PORT_CLOSED = 'waiting until port'

const DRAINED = /^heard by \d+ of \d+($|; not yet: )/
const LINE_CHARACTERS_MAX = 500
/** Shorter values are words such as `postgres`, without which a line says nothing. */
const VALUE_CHARACTERS_MIN = 16
const SECRET_CHARACTERS_MIN = 4
const SECRET_NAME = /PASS|PWD|SECRET|TOKEN|KEY|SALT|CREDENTIAL/i
const PASSWORD_IN_URL = /:\/\/[^/:@\s]*:([^@\s]+)@/

/**
 * `shownLines` makes a unit's last lines fit for a head or an answer. It leaves out the echoes of the commands that
 * remove the container and all but the last complaint of its check, and writes `$NAME` for a value that may be a secret.
 */
export function shownLines(
  lines: readonly string[],
  instance: Instance,
  service: Service | undefined,
): string[] {
  const hooks = [...(service?.postStart ?? []), ...(service?.preStop ?? [])]
  const holders = service === undefined ? [] : [service, ...hooks.map(({ Env }) => ({ container: { Env } }))]
  const secrets = holders
    .flatMap(holder => Object.entries(variablesOf(holder)))
    .flatMap(([name, value]) => secretsIn(name, value).map(secret => ({ name, secret })))
    .sort((a, b) => b.secret.length - a.secret.length)
  const masked = (line: string): string =>
    secrets.reduce((text, { name, secret }) => text.replaceAll(secret, () => `$${name}`), line)
  const lastCheck = lines.findLastIndex(line => line.startsWith(UNHEALTHY))
  return lines
    .filter((line, at) => at === lastCheck || !line.startsWith(UNHEALTHY))
    .filter(line => line.trim() !== '' && !isEcho(line, instance))
    .map(line => printable(masked(line)))
    .map(line => (line.length > LINE_CHARACTERS_MAX ? `${line.slice(0, LINE_CHARACTERS_MAX)}…` : line))
}

/** `isEcho` tells whether a line is the answer of the unit's `meshctl drain`, `docker stop` or `docker rm`, and so not the app's. */
export function isEcho(line: string, instance: Instance): boolean {
  const container = containerName(instance)
  return line === container || DRAINED.test(line) || line.endsWith(`No such container: ${container}`)
}

function secretsIn(name: string, value: string): string[] {
  const least = SECRET_NAME.test(name) ? SECRET_CHARACTERS_MIN : VALUE_CHARACTERS_MIN
  const password = PASSWORD_IN_URL.exec(value)?.[1] ?? ''
  return [
    ...value.split('\n').filter(line => line.length >= least),
    ...(password.length >= SECRET_CHARACTERS_MIN ? [password] : []),
  ]
}
