import { edits, type Mistake } from '../lib/planted/bug.ts'

const ROUND = 'daemons/apps/dns/round.test.ts'
const WRITER = 'test/apps/dns-writer.test.ts'

function mistake(name: string, file: string, test: string, from: string, to: string): Mistake {
  return { name: `dns: ${name}`, test, edits: edits(`daemons/${file}.ts`, [from, to]) }
}

/** Mistakes in the code that decides whether a DNS record is deleted. */
export const DNS_LOSSES: readonly Mistake[] = [
  mistake(
    'the last record is removed',
    'apps/dns/steps',
    ROUND,
    'if (!isServed && add.length === 0) return NO_STEPS',
    '',
  ),
  mistake(
    'a name that leads elsewhere is taken',
    'apps/dns/claim',
    ROUND,
    '(state === undefined || own.length === 0)',
    'own.length === 0',
  ),
  mistake(
    'a name that was moved is taken back',
    'apps/dns/claim',
    ROUND,
    '(state === undefined || own.length === 0)',
    'state === undefined',
  ),
  mistake(
    'a wildcard loses a name unasked',
    'apps/dns/claim',
    ROUND,
    '(wildcardFor(name, copy) ?? name)',
    'name',
  ),
  mistake(
    'an unreadable app loses its names',
    'apps/dns/round',
    ROUND,
    '(isRouted && !scene.seesAllRoutes)',
    'false',
  ),
  mistake(
    'a name goes with its route at once',
    'apps/dns/round',
    ROUND,
    '>= UNROUTED_MINUTES * minuteMs',
    '>= 0',
  ),
  mistake('the end of a route finishes a take', 'apps/dns/steps', ROUND, 'addresses.includes(value)', 'true'),
  mistake(
    'a drain ends while clients have the record',
    'apps/dns/withdrawal',
    ROUND,
    'SERVED_MINUTES * minuteMs',
    '0',
  ),
  mistake(
    'a holder without a quorum writes',
    'apps/dns/host/writer',
    WRITER,
    '!(await this.#lease.isConfirmed())',
    'false',
  ),
  mistake(
    'the proxy is lost with its record',
    'apps/dns/host/writer',
    WRITER,
    "'proxied', steps.proxy",
    "'proxied', []",
  ),
  mistake('a write goes by an old reading', 'apps/dns/host/writer', WRITER, 'old.has(zone.name)', 'false'),
  mistake(
    'a removal follows a failed addition',
    'apps/dns/host/writer',
    WRITER,
    'steps.needsAdded && ',
    'false && ',
  ),
  mistake(
    "a running order's TXT is removed",
    'apps/dns/host/writer',
    WRITER,
    'challenge.endsAt > Date.now()',
    'false',
  ),
  mistake(
    'a foreign TXT is removed',
    'apps/dns/host/challenge',
    WRITER,
    ' && record.value === challenge.value',
    '',
  ),
  mistake(
    'the test of a token removes a foreign TXT',
    'lib/dns/zones',
    WRITER,
    ' && one.value === record.value',
    '',
  ),
]
