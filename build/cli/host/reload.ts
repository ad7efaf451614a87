import type { Command } from '../command.ts'
import { machineNames } from './machines.ts'
import { haltCommand, NAMES_MAX } from './power.ts'
import { besideJson, checkStart, upCommand } from './up.ts'

export const reloadCommand: Command = {
  name: 'reload',
  summary: 'restart machines with the current config and user-data',
  usage: '[NAME]... [--force]',
  flags: { ...upCommand.flags, ...haltCommand.flags },
  operands: { min: 0, max: NAMES_MAX },
  completes: 'machines',
  examples: [
    ['npm run orlop -- reload core-02', 'applies changed user-data to core-02'],
    ['npm run orlop -- reload --memory 2048', 'restarts all machines with more memory'],
  ],
  async plan(parsed, context) {
    checkStart(parsed)
    const { lines, asks } = await haltCommand.plan!(parsed, context)
    return { lines: [...lines, 'A start with the current config and user-data follows.'], asks }
  },
  async run(parsed, context) {
    // A mistake must not leave the machines halted.
    checkStart(parsed)
    const operands = parsed.operands.length > 0 ? parsed.operands : await machineNames()
    const named = { ...parsed, operands }
    await haltCommand.run(named, besideJson(parsed, context))
    return await upCommand.run(named, context)
  },
}
