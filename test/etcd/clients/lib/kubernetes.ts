import { generateKeyPairSync, randomUUID } from 'node:crypto'
import { writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import type { Test } from 'tap'
import { ClientAgent, type LineResponse, openLines, request } from '#lib/http/host/client.ts'
import { testCertificate } from '../../../lib/tls/certificates.ts'
import { ownAddress } from '../../lib/program.ts'
import { type Stage, secureUrlOf, TIMEOUT_MS } from './stage.ts'

/** `Item` holds the fields of an object, a list or an error of Kubernetes that the test reads. */
export interface Item {
  metadata: { name: string; resourceVersion: string; continue?: string }
  items?: Item[]
  code?: number
}

const PORT = 6443

/** `ApiServer` is a kube-apiserver that keeps its objects in the stage's cluster, and an administrator's client of it. */
export class ApiServer {
  readonly #address = ownAddress()
  readonly #certificate = testCertificate('kube-apiserver', { hosts: [this.#address] })
  readonly #agent = new ClientAgent({ tls: { ca: this.#certificate.ca } })
  readonly #token = randomUUID()

  /** `start` resolves when the server is ready. It reaches etcd with a client certificate, as kubeadm sets it up. */
  static async start(t: Test, stage: Stage, program: string, flags: readonly string[]): Promise<ApiServer> {
    const server = new ApiServer()
    t.teardown(() => server.#agent.close())
    const file = async (name: string, text: string | Buffer): Promise<string> => {
      await writeFile(join(stage.folder, name), text)
      return join(stage.folder, name)
    }
    const { privateKey } = generateKeyPairSync('rsa', { modulusLength: 2048 })
    const accounts = await file('accounts.pem', privateKey.export({ type: 'pkcs1', format: 'pem' }))
    const own = Object.entries({
      'etcd-servers': stage.members.map(secureUrlOf).join(','),
      'etcd-cafile': stage.tls.ca,
      'etcd-certfile': stage.tls.cert,
      'etcd-keyfile': stage.tls.key,
      'bind-address': server.#address,
      'advertise-address': server.#address,
      'secure-port': PORT,
      // The reconciler refuses an address of the loopback interface.
      'endpoint-reconciler-type': 'none',
      'tls-cert-file': await file('apiserver.pem', server.#certificate.cert),
      'tls-private-key-file': await file('apiserver-key.pem', server.#certificate.key),
      'token-auth-file': await file('tokens.csv', `${server.#token},admin,admin,system:masters\n`),
      'service-account-issuer': `https://${server.#address}`,
      'service-account-key-file': accounts,
      'service-account-signing-key-file': accounts,
      'service-cluster-ip-range': '10.96.0.0/24',
    }).map(([flag, value]) => `--${flag}=${value}`)
    await stage.start('kube-apiserver', [program, ...own, ...flags])
    await stage.until('kube-apiserver', async () => (await server.text('/readyz')) === 'ok')
    await stage.until('the default namespace', () => server.call('GET', '/api/v1/namespaces/default'))
    return server
  }

  async text(path: string): Promise<string> {
    return (await request(this.#options(path))).body.toString()
  }

  /** `call` rejects unless the server answers with success. */
  async call(method: string, path: string, item?: object): Promise<Item> {
    const sent = item === undefined ? {} : { body: JSON.stringify(item) }
    const { status, body } = await request({ ...this.#options(path), method, ...sent })
    if (status >= 300) throw new Error(`${method} ${path}: ${status} ${body}`)
    return JSON.parse(body.toString()) as Item
  }

  async watch(path: string, version: number): Promise<LineResponse> {
    return await openLines(this.#options(`${path}?watch=true&resourceVersion=${version}`))
  }

  #options(path: string) {
    const headers = { Authorization: `Bearer ${this.#token}`, 'Content-Type': 'application/json' }
    return {
      url: `https://${this.#address}:${PORT}${path}`,
      headers,
      agent: this.#agent,
      timeoutMs: TIMEOUT_MS,
    }
  }
}
