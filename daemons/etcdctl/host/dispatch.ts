import { chooseApi, spellOut } from '../choice.ts'
import { GLOBAL_FLAGS } from '../etcdctl-flags.ts'
import { ExitCode } from '../exit.ts'
import { helpOfBoth, VERSION_FLAG } from '../help.ts'
import type { FullIo } from '../io.ts'
import { getFromBoth, servesV2, warnIfV3IsOpen, watchBoth } from './both.ts'
import { COMMANDS, runProgram } from './program.ts'

const V2_FLAGS = [...GLOBAL_FLAGS, VERSION_FLAG]

/**
 * `runEtcdctl` runs a command line of either API. The code of v3 is loaded only when the line needs it.
 *
 * @param words without the name of the program
 * @returns the status of the program
 */
export async function runEtcdctl(words: readonly string[], io: FullIo): Promise<number> {
  const api = io.env.ETCDCTL_API
  if (api && api !== '2' && api !== '3') {
    io.err(`unsupported API version ${JSON.stringify(api)}; set ETCDCTL_API to 2 or 3, or unset it\n`)
    return ExitCode.badArguments
  }
  // `copy` is told its APIs by flags.
  if (words[0] === 'copy') return await runV3(words, io)
  if (api) return await (api === '2' ? runProgram : runV3)(words, io)
  return await runChosen(spellOut(words, COMMANDS, V2_FLAGS), io)
}

async function runChosen(words: readonly string[], io: FullIo): Promise<number> {
  const choice = chooseApi(words, COMMANDS, V2_FLAGS)
  switch (choice.api) {
    case 'v2':
      return await runProgram(words, io)
    case 'v3':
      return await runV3(words, io)
    case 'get':
      return await getFromBoth({ words, globals: choice.globals }, choice.key, io)
    case 'watch':
      return await watchBoth({ words, globals: choice.globals }, choice.key, io)
    case 'help':
      return await showHelp(choice.path, io)
    case 'either': {
      const line = { words, globals: choice.globals }
      if (!(await servesV2(line, io))) return await runV3(words, io)
      const status = await runProgram(words, io)
      if (status === ExitCode.success && choice.path.join(' ') === 'auth enable')
        await warnIfV3IsOpen(line, io)
      return status
    }
  }
}

async function runV3(words: readonly string[], io: FullIo): Promise<number> {
  const { ETCDCTL } = await import('../v3/host/program.ts')
  return await (await import('../v3/host/run.ts')).run(ETCDCTL, words, io)
}

async function showHelp(path: readonly string[], io: FullIo): Promise<number> {
  if (path.length > 0) {
    io.out('In the v3 API (ETCDCTL_API=3):\n\n')
    await runV3([...path, '--help'], io)
    io.out('\nIn the v2 API (ETCDCTL_API=2):\n\n')
    return await runProgram([...path, '--help'], io)
  }
  const { ETCDCTL } = await import('../v3/host/program.ts')
  const { VERSION } = await import('../v3/host/run.ts')
  io.out(helpOfBoth({ v2: { commands: COMMANDS, globals: GLOBAL_FLAGS }, v3: ETCDCTL }, VERSION))
  return ExitCode.success
}
