import type { EtcdRequest } from './request.ts'
import type { Reply } from './response.ts'

/** Certificates for https endpoints, PEM. */
export interface TlsFiles {
  /** Trusted authorities; those of this machine when absent. */
  ca?: string | undefined
  cert?: string | undefined
  key?: string | undefined
  /** Name that the certificate must have, when it is not the host of the URL. */
  serverName?: string | undefined
  /** Skips verification of the server's certificate. */
  skipVerify?: boolean | undefined
}

export interface SendOptions {
  /** Aborts the request. The promise rejects with the signal's reason. */
  signal: AbortSignal
  /** Time until the status line has come; 0 means no limit. */
  headerTimeoutMs: number
  /** Value of the Authorization header, or undefined. */
  authorization: string | undefined
}

/** Takes a request to an endpoint and brings the whole answer back. */
export interface Transport {
  /**
   * @param endpoint base URL
   * @throws EndpointError when no answer came
   */
  send(endpoint: string, request: EtcdRequest, options: SendOptions): Promise<Reply>
  /** Ends idle connections, so that the program can end. */
  close(): void
}
