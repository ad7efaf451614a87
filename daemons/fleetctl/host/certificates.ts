import { describeFailure } from '#lib/errors.ts'
import { readPem } from '#lib/host/pem.ts'
import { type ConnectOptions, Failure } from '../io.ts'

/** `readCertificates` reads the files that the TLS flags name. A flag that is not set gives undefined. */
export async function readCertificates({
  caFile,
  certFile,
  keyFile,
}: ConnectOptions): Promise<{ ca: string | undefined; cert: string | undefined; key: string | undefined }> {
  return { ca: await read(caFile), cert: await read(certFile), key: await read(keyFile) }
}

async function read(path: string): Promise<string | undefined> {
  if (path === '') return undefined
  try {
    const text = await readPem(path)
    if (text.includes('-----BEGIN ')) return text
  } catch (error) {
    throw new Failure(`Unable to initialize client: ${describeFailure(error) ?? path}`)
  }
  throw new Failure(`Unable to initialize client: ${path} is not a PEM file`)
}
