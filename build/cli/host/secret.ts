import { isSecret } from '../../../daemons/mesh/core/settings.ts'
import type { Told } from '../../vm/cluster/host/admission.ts'
import type { Ssh } from '../../vm/machine/host/ssh.ts'
import type { CliContext } from '../command.ts'
import { machineCalled, openMachine } from './machines.ts'

/** An emulated machine takes seconds to start meshctl, and more while others boot. */
const ASK_MS = 60_000
/** `meshctl status` fails while another machine is down, and still prints the epoch. */
const QUESTION = 'sudo meshctl secret && sudo meshctl status --json'

/** `askMachine` returns the secret of a machine's mesh; undefined if the machine cannot tell it now. */
export async function askMachine(name: string, context: CliContext): Promise<Told | undefined> {
  const ask = async () => {
    await using machine = await openMachine(machineCalled(name), context)
    // A suspended machine would use up the whole timeout.
    return (await machine.status()) === 'running' ? await askSecret(machine.ssh, context.signal) : undefined
  }
  const told = await ask().catch(() => undefined)
  context.signal.throwIfAborted()
  return told
}

/** `askSecret` returns undefined for any answer but a secret and an epoch. */
export async function askSecret(ssh: Pick<Ssh, 'exec'>, signal: AbortSignal): Promise<Told | undefined> {
  const { stdout } = await ssh.exec(QUESTION, { timeoutMs: ASK_MS, signal })
  const [secret] = stdout.split('\n', 1)
  const epoch = /^ *"epoch": (\d+)/m.exec(stdout)?.[1]
  return isSecret(secret) && epoch !== undefined ? { epoch: Number(epoch), secret } : undefined
}
