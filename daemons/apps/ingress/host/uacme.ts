import { mkdir, readFile, rm, writeFile } from 'node:fs/promises'
import { readCertificate } from '#lib/apps/ingress/pem.ts'
import { describeFailure } from '#lib/errors.ts'
import { type Ended, tryTool } from '#lib/host/run.ts'
import { certificatesOf } from '#lib/tls/host/trust.ts'
import { type Answer, ORDER_MS_MAX, type Request, whyOf } from '../renewal.ts'
import type { ProxyPlace } from './haproxy.ts'

/** uacme's exit status when the certificate needs no renewal. */
const STILL_GOOD = 1

/** `askAuthority` runs uacme in a folder of its own, which it removes afterwards. */
export async function askAuthority(
  request: Request,
  folder: string,
  { uacme, hook }: Pick<ProxyPlace, 'uacme' | 'hook'>,
): Promise<Answer> {
  const { host, url } = request
  const endAt = performance.now() + ORDER_MS_MAX
  const env = { ...process.env, UACME_CAINFO: `${folder}/trusted.pem` }
  const run = (...words: string[]): Promise<Ended> =>
    tryTool(uacme, ['-c', `${folder}/acme`, '-a', url, '-t', 'EC', ...words], {
      env,
      timeoutMs: Math.max(1000, Math.round((endAt - performance.now()) / 1000) * 1000),
    })
  // We renew by a certificate's age. uacme renews earlier if the authority advises it, or has revoked it.
  const issue = (): Promise<Ended> => run('-d', '1', '-h', hook, 'issue', host)
  try {
    await prepare(request, folder)
    let ended = await issue()
    if (ended.stderr.includes('no account associated')) {
      const made = await run('-y', 'new')
      // Another machine may have made the account meanwhile.
      ended =
        made.status === 0 || made.stderr.includes('already exists') ? await issue() : { ...made, status: 2 }
    }
    if (ended.status === STILL_GOOD && request.pem !== '') return {}
    if (ended.status !== 0) return { why: whyOf(ended.stderr, host) }
    const paths = [`${host}/cert.pem`, `private/${host}/key.pem`]
    const parts = await Promise.all(paths.map(path => readFile(`${folder}/acme/${path}`, 'utf8')))
    return { pem: readCertificate(host, parts.join('\n')).pem }
  } catch (error) {
    const why = describeFailure(error)
    if (why === undefined) throw error
    return { why }
  } finally {
    await rm(folder, { recursive: true, force: true })
  }
}

async function prepare({ host, accountKey, pem }: Request, folder: string): Promise<void> {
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
