import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { backUpData } from '../../../daemons/etcd/client.ts'
import { discover } from '../../../daemons/etcdctl/host/discovery.ts'
import { runEtcdctl } from '../../../daemons/etcdctl/host/dispatch.ts'
import { finish, readNamed, save, startFailure } from '../../../daemons/etcdctl/host/process.ts'
import type { FullIo } from '../../../daemons/etcdctl/io.ts'
import { type Answer, parseScript, type Step, stepsOf } from './script.ts'

/** Runs one step of a script. */
export type Client = (step: Step, env: Readonly<Record<string, string>>) => Promise<Answer>

/** Longer than any command waits, so that one that hangs is seen as such. */
const COMMAND_TIMEOUT_MS = 15_000

/** The status that a shell shows for a program that Ctrl-C has ended. */
const INTERRUPTED = 130

/** A program of its own, such as the original. */
export function programClient(file: string): Client {
  return (step, env) =>
    new Promise((resolve, reject) => {
      const child = spawn(file, step.words, { env: { ...env, PATH: process.env.PATH } })
      const timer = setTimeout(() => child.kill('SIGKILL'), COMMAND_TIMEOUT_MS)
      const answer: Answer = { out: '', err: '', status: 0 }
      child.stdout.setEncoding('utf8').on('data', (chunk: string) => {
        answer.out += chunk
        if (isEnough(step, answer.out)) child.kill('SIGINT')
      })
      child.stderr.setEncoding('utf8').on('data', (chunk: string) => {
        answer.err += chunk
      })
      child.stdin.on('error', () => undefined)
      // A command that is to be interrupted may go on reading.
      if (step.interruptAfter === undefined) child.stdin.end(step.input)
      else child.stdin.write(step.input)
      child.on('error', reject)
      child.on('close', (code, signal) => {
        clearTimeout(timer)
        if (signal === 'SIGINT') resolve({ ...answer, status: INTERRUPTED })
        else if (signal !== null)
          reject(new Error(`${step.line}: ended by ${signal}: ${answer.out}${answer.err}`))
        else resolve({ ...answer, status: code ?? -1 })
      })
    })
}

/** Our own program inside this process, which saves the time to start one for each command. */
export const ownClient: Client = async (step, env) => {
  const answer: Answer = { out: '', err: '', status: 0 }
  const interrupter = new AbortController()
  const out = (text: string): void => {
    answer.out += text
    if (isEnough(step, answer.out)) interrupter.abort(new Error('interrupted'))
  }
  const err = (text: string): void => {
    answer.err += text
  }
  const io: FullIo = {
    env,
    out,
    err,
    write: async bytes => out(Buffer.from(bytes).toString()),
    async *input() {
      yield Buffer.from(step.input)
      if (step.interruptAfter !== undefined && !interrupter.signal.aborted)
        await once(interrupter.signal, 'abort')
    },
    termination: () => interrupter.signal,
    run: (file, words, extra) => {
      const child = spawn(file, words, { env: { ...env, ...extra, PATH: process.env.PATH } })
      child.stdout.setEncoding('utf8').on('data', out)
      child.stderr.setEncoding('utf8').on('data', err)
      return finish(file, child)
    },
    save,
    readInput: async () => step.input,
    askPassword: async prompt => {
      answer.out += `${prompt}\n`
      return step.input.split('\n')[0]!
    },
    interrupt: () => interrupter.signal,
    // The events come faster than programs end, so this waits for none of them, as the real thing.
    start: (file, words, extra) =>
      startCaptured(file, words, { ...env, ...extra, PATH: process.env.PATH ?? '' }, out),
    readFile: readNamed,
    discover,
    backUp: backUpData,
  }
  answer.status = await runEtcdctl(step.words, io)
  return answer
}

function isEnough(step: Step, out: string): boolean {
  return step.interruptAfter !== undefined && out.split('\n').length > step.interruptAfter
}

function startCaptured(
  file: string,
  words: readonly string[],
  env: Record<string, string>,
  onOutput: (out: string) => void,
): Promise<void> {
  return new Promise((resolve, reject) => {
    const child = spawn(file, words, { env, stdio: ['ignore', 'pipe', 'inherit'] })
    let out = ''
    child.stdout.setEncoding('utf8').on('data', (chunk: string) => {
      out += chunk
    })
    child.on('spawn', resolve)
    child.on('error', error => reject(startFailure(file, error)))
    child.on('close', () => onOutput(out))
  })
}

/** `runLine` runs one line of a script, such as `$^3 watch /a`, or only its command. */
export function runLine(
  client: Client,
  line: string,
  env: Readonly<Record<string, string>>,
  input = '',
): Promise<Answer> {
  const [step] = stepsOf(parseScript(line.startsWith('$') ? line : `$ ${line}`, 'line'))
  return client({ ...step!, input }, { ...env, ...step!.env })
}
