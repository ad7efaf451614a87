// The command line of the update server, as `orlop serve` and as `update-server`.
import { once } from 'node:events'
import { readdir, readFile, stat, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { connect } from 'node:tls'
import t from 'tap'
import { parseCommandLine, UsageError } from '../../build/cli/command.ts'
import { serveCommand } from '../../build/cli/host/serve.ts'
import { runServe } from '../../update-engine/server/host/run.ts'
import { main } from '../../update-engine/server/main.ts'
import { useEnvironment } from '../lib/environment.ts'
import { testCertificate } from '../lib/tls/certificates.ts'

async function serve(...words) {
  const lines = []
  const context = { print: line => lines.push(line), signal: AbortSignal.abort() }
  await serveCommand.run(parseCommandLine(serveCommand, words), context)
  return lines
}

t.test('wrong usage ends with 2, and creates nothing', async t => {
  const folder = t.testdir()
  const stderr = t.capture(process.stderr, 'write')
  useEnvironment(t, {})
  for (const [line, message] of [
    ['tokn', /no subcommand 'tokn'; did you mean 'token'\?/],
    ['token bob', /--data is missing/],
    ['--data=', /--data is empty/],
    ['--data D --listen 8000', /--listen must be HOST:PORT/],
    ['--data D --tls-key k', /must be used together/],
    ['--data D --hook chat', /--hook must be a URL/],
    ['--data D --role viewer', /--role does not apply to serve/],
    ['--data D --data other', /--data is given twice/],
    ['--data D --lisen x', /did you mean .?--listen/],
    ['token --data D', /operand is missing/],
    ['token bob --role root --data D', /--role must be admin or viewer/],
    ['token bob --list --data D', /unexpected operand 'bob'/],
    ['token --list --remove --data D', /--remove does not apply/],
    ['token bob --json --data D', /--json does not apply/],
    ['import --data D', /operand is missing/],
    ['export --data D -- a b', /operand/],
    ['fake --data D', /--data does not apply to serve fake/],
  ]) {
    const words = line.split(' ').map(word => (word === 'D' ? join(folder, 'data') : word))
    t.equal(await main(words), 2, line)
    t.match(stderr.args().join(), message)
    const error = await serve(...words).catch(error => error)
    t.ok(error instanceof UsageError, line)
  }
  for (const words of [['--list'], ['bob', '--remove']])
    await t.rejects(serve('token', ...words, '--data', join(folder, 'typo')), /updates.db does not exist/)
  t.strictSame(await readdir(folder), [])
})

t.test('import, export to a file, and tokens as JSON', async t => {
  const folder = t.testdir()
  const stderr = t.capture(process.stderr, 'write')
  const [data, file] = [join(folder, 'data'), join(folder, 'out.json')]
  const machine = { id: 'a', group: 'beta', version: '', state: 'waiting', failed: [], lastSeen: 7 }
  const saved = { format: 'orlop-update-server', version: 1, groups: [], machines: [machine] }
  await writeFile(file, Buffer.from(`\ufeff${JSON.stringify(saved)}\r\n`, 'utf16le'))
  await serve('import', file, '--data', data)
  t.match(stderr.args().join(), 'machines[0]: firstSeen is missing, and is set to lastSeen')
  await t.rejects(serve('import', file, '--data', data), /has machines already/)
  t.strictSame(await serve('export', file, '--data', data), [])
  t.strictSame(JSON.parse(await readFile(file, 'utf8')).machines, [{ ...machine, alias: '', firstSeen: 7 }])
  t.equal((await stat(file)).mode & 0o777, 0o600)
  await t.rejects(serve('export', join(data, 'updates.db'), '--data', data), /belongs to the database/)
  await serve('token', 'bob', '--data', data)
  t.strictSame(await serve('token', '--list', '--json', '--data', data), ['[{"name":"bob","role":"viewer"}]'])
})

t.test('a renewed certificate is used without a restart', async t => {
  const [first, second] = [testCertificate('first'), testCertificate('second')]
  const folder = t.testdir({ cert: first.cert, key: first.key })
  const [cert, key] = [join(folder, 'cert'), join(folder, 'key')]
  const words = [
    '--data',
    join(folder, 'data'),
    '--listen',
    '127.0.0.1:0',
    '--tls-cert',
    cert,
    '--tls-key',
    key,
  ]
  const [started, renewed, end] = [Promise.withResolvers(), Promise.withResolvers(), new AbortController()]
  const log = line => {
    if (line.startsWith('answers at')) started.resolve(Number(line.split(':').at(-1)))
    if (line.includes('is used from now on')) renewed.resolve()
  }
  const running = runServe(parseCommandLine(serveCommand, words), { print: log, log, signal: end.signal })
  const port = await started.promise
  const name = async () => {
    const socket = connect({ host: '127.0.0.1', port, ca: first.ca })
    await once(socket, 'secureConnect')
    const { subject } = socket.getPeerCertificate()
    socket.destroy()
    return subject.CN
  }
  t.equal(await name(), 'first')
  await Promise.all([writeFile(cert, second.cert), writeFile(key, second.key)])
  await renewed.promise
  t.equal(await name(), 'second')
  end.abort()
  await running
})
