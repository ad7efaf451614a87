// `fleetctl exec` and `fleetctl run`. Both end in Docker's own client, on the container's machine.

import { containerName } from '#lib/apps/names.ts'
import type { AppBody, OneOffBody, RunBody, ServiceBody } from '#lib/apps/shapes.ts'
import type { Context } from '../../command.ts'
import { Failure } from '../../io.ts'
import { remoteWords, sshLine } from '../../ssh.ts'
import { type Appd, appPath } from './appd.ts'
import { jobOf, runJob } from './jobs.ts'
import { existing, operands, serviceOf } from './named.ts'

export interface Container {
  name: string
  machine: OneOffBody['machine']
}

/** `exec` runs a command in a container that runs. */
export async function exec(context: Context, appd: Appd): Promise<number> {
  const { flags } = context
  const [name, word, ...command] = wordsOf(context, 3, 'exec APP SERVICE COMMAND...')
  const app = await existing(appd, name!)
  const container = runningContainer(app, serviceOf(app, word!), flags.number('index') || undefined)
  await appd.close()
  const user = flags.text('user') === '' ? [] : [`--user=${flags.text('user')}`]
  const words = ['exec', hasTerminal(context) ? '-it' : '-i', ...user, container.name, ...command]
  return await dockerOn(container.machine, words, context)
}

/** `runningContainer` returns that of an instance, or of the first that is healthy. @throws Failure */
export function runningContainer(app: AppBody, service: ServiceBody, index: number | undefined): Container {
  const running = service.instances.filter(one => !one.hasEnded && (index ?? one.index) === one.index)
  const instance =
    running.find(({ state }) => state === 'passed') ?? running.find(({ state }) => state === 'starting')
  if (instance?.machine === undefined)
    throw new Failure(
      `${service.name}${index === undefined ? '' : `.${index}`} does not run; see fleetctl apps ${app.name}, or use fleetctl run ${app.name} ${service.name} COMMAND`,
    )
  return {
    name: containerName({ app: app.name, service: service.name, ...instance }),
    machine: instance.machine,
  }
}

/** `runOnce` runs a command in a new container, which is like those of a service. */
export async function runOnce(context: Context, appd: Appd): Promise<number> {
  const { flags, io } = context
  const [name, word, ...command] = wordsOf(context, 2, 'run APP SERVICE [COMMAND...]')
  const variables = flags.all('env').map(pair => {
    if (/^[^=]+=/.test(pair)) return pair
    if (io.env[pair] === undefined)
      throw new Failure(`--env ${JSON.stringify(pair)}: write NAME=VALUE, or set that variable`, 2)
    return `${pair}=${io.env[pair]}`
  })
  const app = await existing(appd, name!)
  const job = jobOf(app, word!)
  // With a command or a change of its own, it is not a run of the job, but a container like the job's.
  const isChanged = command.length + variables.length > 0 || flags.text('user') !== ''
  if (job !== undefined && !isChanged) return await runJob(app, job, context, appd)
  const service = (job ?? serviceOf(app, word!)).name
  const order: RunBody = {
    service,
    command,
    user: flags.text('user'),
    variables,
    hasTerminal: hasTerminal(context),
  }
  const { container, machine } = await appd.lines<OneOffBody>(`${appPath(app.name)}/run`, order)
  await appd.close()
  return await dockerOn(machine, ['start', '--attach', '--interactive', container], context)
}

function wordsOf(context: Context, least: number, usage: string): readonly string[] {
  const words = context.words[2] === '--' ? context.words.toSpliced(2, 1) : context.words
  // The container would try to run a program of that name.
  if (/^-[a-zA-Z-]/.test(context.words[1] ?? '') || /^--?[a-zA-Z]/.test(context.words[2] ?? ''))
    throw new Failure(`flags come first: fleetctl ${usage.replace(' ', ' [FLAGS] ')}`, 2)
  return operands({ ...context, words }, least, Number.POSITIVE_INFINITY, usage)
}

/** With a terminal on the far side, output that is redirected would get carriage returns. */
function hasTerminal({ io, flags }: Context): boolean {
  return !flags.on('no-tty') && io.isTerminal && process.stdout.isTTY === true
}

async function dockerOn(machine: OneOffBody['machine'], words: string[], context: Context): Promise<number> {
  const { settings, flags, io } = context
  // A machine has no key by which it could log in to itself.
  if (machine.id === (await io.machineId())) return await io.run('docker', words)
  const options = { ...settings.ssh, port: flags.number('ssh-port') }
  if (options.strictHostKeyChecking && options.access === undefined)
    await io.makeFolderOf(options.knownHostsFile)
  return await io.run(
    ...(await sshLine(options, machine.ip, remoteWords(['docker', ...words]), hasTerminal(context))),
  )
}
