import { randomBytes } from 'node:crypto'
import { errorCode } from '#lib/errors.ts'
import { listen } from '#lib/http/host/listen.ts'
import type { Context } from '../../command.ts'
import { ApiFailure } from '../../drivers/api.ts'
import { Failure } from '../../io.ts'
import { nothingSeen } from '../seen.ts'
import { bundlePage } from './bundle.ts'
import { Link, reasonOf } from './link.ts'
import { Dashboard } from './server.ts'
import { Watch } from './watch.ts'

const TOKEN_BYTES = 16
const PORT_MAX = 65_535
const HOST = '127.0.0.1'

/** `runDashboard` serves the page until a signal ends the program, or `signal` aborts. */
export async function runDashboard(context: Context, signal = new AbortController().signal): Promise<number> {
  const { flags, words, settings, io } = context
  const { tunnel, endpoints } = settings.connect
  if (words.length > 0) throw new Failure('usage: fleetctl dashboard [--port N]', 2)
  if (flags.number('port') > PORT_MAX) throw new Failure(`--port must be at most ${PORT_MAX}`, 2)
  if (settings.driver !== 'API')
    throw new Failure('the dashboard needs a machine to talk to; leave out --driver=etcd', 2)
  const watch = new Watch(nothingSeen(tunnel || URL.parse(endpoints[0]!)?.host || 'this machine'))
  const token = randomBytes(TOKEN_BYTES).toString('hex')
  const { server } = new Dashboard(
    watch,
    (await bundlePage()).files,
    token,
    text => io.clusters?.advise(text) ?? text,
  )
  const address = await listen(server, { host: HOST, port: flags.number('port') }).catch(error => {
    const why = errorCode(error) === 'EADDRINUSE' ? 'is in use' : `cannot be opened (${errorCode(error)})`
    throw new Failure(`port ${flags.number('port')} ${why}; choose another, or leave out --port`)
  })
  try {
    const link = await firstLink(context, watch.seen.place)
    io.out(`http://${HOST}:${'port' in address ? address.port : ''}/#${token}\n`)
    if (io.isTerminal) io.err('Open this address in your browser. Ctrl-C ends the page.\n')
    await watch.run(link, () => Link.open(context), signal)
    return 0
  } finally {
    server.close()
    server.closeAllConnections()
  }
}

/** A wrong address should end the command. A fleet without etcd is a trouble for the page to show. */
async function firstLink(context: Context, place: string): Promise<Link> {
  const link = await Link.open(context)
  try {
    await link.fleet.machines()
  } catch (error) {
    if (error instanceof ApiFailure) return link
    link.close()
    const { tunnel, ssh } = context.settings.connect
    const hint =
      tunnel === ''
        ? "set FLEETCTL_TUNNEL to a machine's address"
        : `see ssh ssh://${ssh.user}@${tunnel} systemctl status fleet.socket`
    throw new Failure(`fleet on ${place} does not answer (${reasonOf(error)}); ${hint}`)
  }
  return link
}
