import { once } from 'node:events'
import { existsSync } from 'node:fs'
import { resolve } from 'node:path'
import { errorCode, UserError } from '#lib/errors.ts'
import { keepHeapSmall } from '#lib/host/heap.ts'
import { readTlsFiles, type TlsContents, type TlsPaths } from '#lib/tls/host/files.ts'
import { Renewal } from '#lib/tls/host/renewal.ts'
import { playFleet } from '../fake/host/play.ts'
import { type Given, readAddress, readNumber, readUrl, ServeUsageError } from '../options.ts'
import { checkUsage } from '../usage.ts'
import { exportState, exportToFile, importState } from './backup.ts'
import { databaseFile, needDatabase, openDatabase } from './database.ts'
import { UpdateServer } from './server.ts'
import { checkTokenName, listTokens, makeToken, removeToken } from './tokens.ts'
import { readSecret } from './update-path.ts'

/** The program's output channels and its stop signal. */
export interface ServeContext {
  /** Prints results. */
  print(line: string): void
  /** Logs events. */
  log(line: string): void
  signal: AbortSignal
}

/** Does what a command line of `orlop serve` says. @throws UserError */
export async function runServe(given: Given, context: ServeContext): Promise<void> {
  checkUsage(given)
  const [task, name] = given.operands
  if (task === 'fake') return await fake(given, context)
  const data = resolve(given.text('data')!)
  if (task === undefined) return await serve(data, given, context)
  if (task === 'token') return await tokens(data, name, given, context)
  if (task === 'import') return await importState(data, name, context.log)
  if (name === undefined || name === '-') return context.print(exportState(data, context.log))
  await exportToFile(data, name, context.log)
}

async function serve(data: string, given: Given, context: ServeContext): Promise<void> {
  keepHeapSmall()
  const { signal, log } = context
  const [url, hook, secretFile] = [given.text('url'), given.text('hook'), given.text('secret-file')]
  const address = readAddress(given.text('listen')!)
  const paths = { cert: given.text('tls-cert'), key: given.text('tls-key') }
  const tls = readTls(paths)
  const isNew = !existsSync(databaseFile(data))
  const server = await UpdateServer.start({
    data,
    ...address,
    releases: given.all('release').map(release => resolve(release)),
    tls,
    url: url === undefined ? undefined : readUrl('url', url),
    hook: hook === undefined ? undefined : readUrl('hook', hook),
    secret: secretFile === undefined ? undefined : await readSecret(secretFile, log),
    log,
  }).catch((error: unknown) => {
    throw describeListening(error, given.text('listen')!) ?? error
  })
  log(`answers at ${server.url}`)
  if (isNew) log(`created a new database, ${databaseFile(data)}`)
  if (url !== undefined && server.state.gate.isOpen)
    log(
      'with --url, the page needs a token on this machine too; create one with orlop serve token NAME --data DIR',
    )
  if (tls === undefined && !/^(?:127\.|::1$|localhost$)/.test(address.host))
    log('tokens are sent unencrypted; enable TLS with --tls-cert and --tls-key')
  const changed = ({ cert, key }: TlsContents): void => server.setCertificates({ cert, key })
  const renewal = new Renewal({ paths, current: tls ?? {}, changed, log })
  if (!signal.aborted) await once(signal, 'abort')
  renewal.close()
  await server.close()
}

function describeListening(error: unknown, address: string): UserError | undefined {
  const code = errorCode(error)
  if (code === 'EADDRINUSE')
    return new UserError(`${address} is already in use`, 'choose another port with --listen')
  if (code === 'EACCES' || code === 'EADDRNOTAVAIL' || code === 'ENOTFOUND')
    return new UserError(`cannot listen on ${address} (${code})`, 'choose another address with --listen')
  return undefined
}

function readTls(paths: TlsPaths): Pick<TlsContents, 'cert' | 'key'> | undefined {
  if (paths.cert === undefined && paths.key === undefined) return undefined
  if (paths.cert === undefined || paths.key === undefined)
    throw new ServeUsageError('--tls-cert and --tls-key must be used together')
  const { cert, key } = readTlsFiles(paths)
  return { cert, key }
}

async function tokens(
  data: string,
  name: string | undefined,
  given: Given,
  { print, log }: ServeContext,
): Promise<void> {
  const role = given.text('role')
  if (role !== 'admin' && role !== 'viewer')
    throw new ServeUsageError(`--role must be admin or viewer, not '${role}'`)
  if (given.set('list') || given.set('remove')) needDatabase(data)
  else checkTokenName(name!)
  const isNew = !existsSync(databaseFile(data))
  using database = openDatabase(data)
  if (isNew) log(`created a new database, ${databaseFile(data)}`)
  if (given.set('json')) print(JSON.stringify(listTokens(database)))
  else if (given.set('list')) for (const { name, role } of listTokens(database)) print(`${name} ${role}`)
  else if (given.set('remove')) removeToken(database, name!)
  else {
    print(await makeToken(database, name!, role))
    log(`the token is shown only once: ${databaseFile(data)} stores only its hash`)
  }
}

async function fake(given: Given, { log, signal }: ServeContext): Promise<void> {
  const number = (flag: string, min: number, max: number) => readNumber(flag, given.text(flag)!, { min, max })
  const machines = number('machines', 1, 100_000)
  if (!Number.isInteger(machines))
    throw new ServeUsageError(`--machines must be a whole number, not ${machines}`)
  await playFleet({
    url: readUrl('server', given.text('server')!),
    machines,
    failing: number('failing', 0, 1),
    speed: number('speed', 1, 10_000),
    log,
    signal,
  })
}
