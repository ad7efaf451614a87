import { lookup } from 'node:dns'
import { Resolver } from 'node:dns/promises'
import { readFile } from 'node:fs/promises'
import type { LookupFunction } from 'node:net'
import { errorCode } from '#lib/errors.ts'

export interface LookupOptions {
  /** Servers for names, each `ADDRESS:PORT`; absent: those of the system. */
  servers?: readonly string[]
  /** The timeout for the servers' first answer. */
  answerMs?: number
}

const ANSWER_MS = 2000
const HOSTS_FILE = '/etc/hosts'
const SILENCE = new Set(['ETIMEOUT', 'ECANCELLED'])

/**
 * `quickLookup` checks that the DNS servers answer at all, and then uses the system's resolver. That resolver cannot be
 * cancelled and keeps the process alive, for 15 seconds if the servers are silent.
 */
export function quickLookup({ servers, answerMs = ANSWER_MS }: LookupOptions = {}): LookupFunction {
  return (name, options, callback) => {
    const resolver = new Resolver({ timeout: answerMs, tries: 1 })
    if (servers !== undefined) resolver.setServers(servers)
    const timer = setTimeout(() => resolver.cancel(), answerMs)
    resolver
      .resolve4(name)
      .then(
        () => true,
        async (error: unknown) => !SILENCE.has(errorCode(error) ?? '') || (await isInHosts(name)),
      )
      .then(answers => {
        clearTimeout(timer)
        if (answers) lookup(name, options, callback)
        else callback(Object.assign(new Error('no answer'), { code: 'EAI_AGAIN' }), '')
      })
  }
}

/** `isInHosts` checks /etc/hosts, whose names need no DNS server. */
async function isInHosts(name: string): Promise<boolean> {
  const text = await readFile(HOSTS_FILE, 'utf8').catch(() => '')
  return text.split('\n').some(line => line.replace(/#.*/, '').split(/\s+/).slice(1).includes(name))
}
