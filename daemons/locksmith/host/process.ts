import { errorCode } from '#lib/errors.ts'
import { terminalAsk } from '#lib/host/ask.ts'
import { systemClock } from '#lib/time/host/clock.ts'
import type { Io } from '../ctl/io.ts'
import { LocalApps } from './apps.ts'
import { sendNeedReboot } from './bus.ts'
import { LocalMachine } from './machine.ts'
import { connectLock } from './store.ts'

/** `processIo` returns the `Io` of a real `locksmithctl` process. */
export function processIo(): Io {
  // `locksmithctl status | head -1` closes the pipe: nobody is left to write for.
  process.stdout.on('error', error => process.exit(errorCode(error) === 'EPIPE' ? 0 : 1))
  const machine = new LocalMachine(process.env)
  return {
    env: process.env,
    out: text => void process.stdout.write(text),
    err: text => void process.stderr.write(text),
    ask: terminalAsk(),
    now: () => new Date().toISOString(),
    isRoot: () => process.geteuid?.() === 0,
    connect: connectLock,
    machine,
    draining: { apps: new LocalApps(), clock: systemClock },
    sendNeedReboot: () => sendNeedReboot(process.env),
  }
}
