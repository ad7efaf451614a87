import { once } from 'node:events'
import { mkdir, readFile, rm, writeFile } from 'node:fs/promises'
import { createServer } from 'node:http'
import { text } from 'node:stream/consumers'
import { isWildcardHost } from '#lib/apps/ingress/hosts.ts'
import { readCertificate } from '#lib/apps/ingress/pem.ts'
import { describeFailure, UserError } from '#lib/errors.ts'
import { storeSentence } from '#lib/etcd/errors.ts'
import { type Ended, tryTool } from '#lib/host/run.ts'
import { certificatesOf } from '#lib/tls/host/trust.ts'
import type { Dns, Publish } from '../../world.ts'
import { type Answer, orderMsOf, type Request, whyOf } from '../renewal.ts'
import type { ProxyPlace } from './haproxy.ts'

/** uacme's exit status when the certificate needs no renewal. */
const STILL_GOOD = 1

/** That of DNS-01 is a SHA-256 in base64url. */
const CHALLENGE = /^[\w-]{43}$/

type Tools = Pick<ProxyPlace, 'uacme' | 'hook'>

/** `askAuthority` runs uacme in a folder of its own, which it removes afterwards. A wildcard needs `dns`. */
export async function askAuthority(
  request: Request,
  folder: string,
  tools: Tools,
  dns?: Pick<Dns, 'prove'>,
): Promise<Answer> {
  try {
    await prepare(request, folder)
    if (dns === undefined || !isWildcardHost(request.host)) return await order(request, folder, tools)
    return await dns.prove(request.host, publish => orderByDns(request, folder, tools, publish))
  } catch (error) {
    const why = describeFailure(error) ?? storeSentence(error)
    if (why === undefined) throw error
    return { why }
  } finally {
    await rm(folder, { recursive: true, force: true })
  }
}

/** The hook sends its challenge to a socket that only this order has, so that it needs no token and no other right. */
async function orderByDns(request: Request, folder: string, tools: Tools, publish: Publish): Promise<Answer> {
  const path = `${folder}/acme/private/hook.sock`
  let failure: unknown
  const server = createServer({ requestTimeout: 0 }, async (incoming, response) => {
    try {
      const value = await text(incoming)
      if (!CHALLENGE.test(value)) throw new UserError('uacme gives an invalid challenge')
      await publish(value)
    } catch (error) {
      failure = error
      response.statusCode = 500
    }
    response.end()
  })
  await once(server.listen(path), 'listening')
  try {
    const answer = await order(request, folder, tools, { CHALLENGE_SOCKET: path })
    // uacme knows only that its hook has declined.
    if (answer.why !== undefined && failure !== undefined) throw failure
    return answer
  } finally {
    server.close().closeAllConnections()
  }
}

async function order(request: Request, folder: string, { uacme, hook }: Tools, more = {}): Promise<Answer> {
  const { host, url } = request
  const endAt = performance.now() + orderMsOf(host)
  const env = { ...process.env, ...more, UACME_CAINFO: `${folder}/trusted.pem` }
  const run = (...words: string[]): Promise<Ended> =>
    tryTool(uacme, ['-c', `${folder}/acme`, '-a', url, '-t', 'EC', ...words], {
      env,
      timeoutMs: Math.max(1000, Math.round((endAt - performance.now()) / 1000) * 1000),
    })
  // We renew by a certificate's age. uacme renews earlier if the authority advises it, or has revoked it.
  const issue = (): Promise<Ended> => run('-d', '1', '-h', hook, 'issue', host)
  let ended = await issue()
  if (ended.stderr.includes('no account associated')) {
    const made = await run('-y', 'new')
    // Another machine may have made the account meanwhile.
    ended =
      made.status === 0 || made.stderr.includes('already exists') ? await issue() : { ...made, status: 2 }
  }
  if (ended.status === STILL_GOOD && request.pem !== '') return {}
  if (ended.status !== 0) return { why: whyOf(ended.stderr, host) }
  const paths = [`${folderOf(host)}/cert.pem`, `private/${folderOf(host)}/key.pem`]
  const parts = await Promise.all(paths.map(path => readFile(`${folder}/acme/${path}`, 'utf8')))
  return { pem: readCertificate(host, parts.join('\n')).pem }
}

/** uacme keeps a wildcard under the name that is left without its star. */
function folderOf(host: string): string {
  return host.replace(/^\*\./, '')
}

async function prepare({ host: name, accountKey, pem }: Request, folder: string): Promise<void> {
  const host = folderOf(name)
  await rm(folder, { recursive: true, force: true })
  for (const path of [host, `private/${host}`])
    await mkdir(`${folder}/acme/${path}`, { recursive: true, mode: 0o700 })
  await writeFile(`${folder}/trusted.pem`, certificatesOf(process.env).join('\n'))
  await writeFile(`${folder}/acme/private/key.pem`, accountKey, { mode: 0o600 })
  if (pem === '') return
  // The key is the last block.
  const at = pem.lastIndexOf('-----BEGIN')
  await writeFile(`${folder}/acme/${host}/cert.pem`, pem.slice(0, at))
  await writeFile(`${folder}/acme/private/${host}/key.pem`, pem.slice(at), { mode: 0o600 })
}
