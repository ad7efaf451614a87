import { randomBytes } from 'node:crypto'
import { errorCode, UserError } from '#lib/errors.ts'
import { terminalAsk } from '#lib/host/ask.ts'
import { runProgram } from '../ctl/program.ts'
import { makeKeys } from '../kernel/host/key.ts'
import { systemTool } from '../kernel/host/tool.ts'
import { askDaemon } from './client.ts'
import type { World } from './world.ts'

const INPUT_BYTES_MAX = 4096

/**
 * The command line `meshctl`.
 *
 * @param args without the name of the program
 * @returns the status of the process
 */
export async function main(
  args: string[],
  { root, tool }: Pick<World, 'root' | 'tool'> = { root: '', tool: systemTool },
): Promise<number> {
  // `meshctl names | head -1` closes the pipe.
  process.stdout.on('error', error => process.exit(errorCode(error) === 'EPIPE' ? 0 : 1))
  const status = await runProgram(args, {
    out: text => void process.stdout.write(text),
    err: text => void process.stderr.write(text),
    input: readInput,
    askUser: terminalAsk(),
    ask: request => askDaemon(root, request),
    random: () => randomBytes(32).toString('hex'),
    makeKeys: () => makeKeys(tool),
  })
  // An exit would cut off what a slow reader has not taken yet.
  await new Promise(resolve => process.stdout.write('', resolve))
  return status
}

async function readInput(): Promise<string> {
  let text = ''
  for await (const piece of process.stdin) {
    text += piece
    if (text.length > INPUT_BYTES_MAX)
      throw new UserError(`standard input is longer than ${INPUT_BYTES_MAX} bytes`, 'give only the secret')
  }
  return text
}

// Called as a file of its own; in the binary, its entry calls `main`.
if (import.meta.main) void main(process.argv.slice(2)).then(status => process.exit(status))
