import { runServe } from '../../../update-engine/server/host/run.ts'
import { SERVE_FLAGS, SERVE_TASKS, ServeUsageError } from '../../../update-engine/server/options.ts'
import { type Command, UsageError } from '../command.ts'

export const serveCommand: Command = {
  name: 'serve',
  summary: 'run an update server, which controls roll-outs and shows them on a web page',
  usage: '[token NAME | export [FILE] | import FILE | fake] [--data DIR] [--release DIR]...',
  flags: SERVE_FLAGS,
  operands: { min: 0, max: 2 },
  actions: SERVE_TASKS,
  completes: 'files',
  examples: [
    ['npm run orlop -- serve --data updates --release out/releases', 'http://127.0.0.1:8000 shows the fleet'],
    [
      'npm run orlop -- serve token alice --role admin --data updates',
      'creates a token that may control roll-outs',
    ],
    ['npm run orlop -- serve fake --machines 10000 --failing 0.03', 'simulates a fleet, to try a roll-out'],
    [
      'npm run orlop -- serve export updates.json --data updates',
      'exports groups and machines, also while the server runs',
    ],
    [
      'npm run orlop -- serve import updates.json --data new',
      'sets up a new server, with its roll-outs paused',
    ],
  ],
  async run(parsed, context) {
    const log = (line: string): void => void process.stderr.write(`${line}\n`)
    try {
      await runServe(parsed, { print: context.print, log, signal: context.signal })
    } catch (error) {
      throw error instanceof ServeUsageError ? new UsageError(error.message, error.hint) : error
    }
    return 0
  },
}
