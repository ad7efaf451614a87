// No command changes more than it shows: the plan, `--dry-run`, and the question at a terminal.

import { createInterface } from 'node:readline/promises'
import { confirm } from '../../cluster/host/session.ts'
import type { Asker } from '../../cluster/host/ssh.ts'
import { askAt } from '../../release/host/passphrase.ts'
import type { Command, Flag } from '../command.ts'

const PLAN_FLAGS: Record<string, Flag> = {
  'dry-run': { type: 'boolean', help: 'show the plan, and change nothing', isCautious: true },
  yes: { type: 'boolean', short: 'y', help: 'do not ask at a terminal' },
}

/**
 * `withPlan` makes a command show its plan before it runs. A dry run never reaches `run`, so no command has to remember
 * the flag.
 */
export function withPlan(command: Command): Command {
  const { plan, effect, actions } = command
  if (plan === undefined) return command
  const planned = typeof effect === 'object' ? actions?.filter(name => effect[name] === 'plans') : undefined
  const flags = Object.entries(PLAN_FLAGS).map(([name, flag]) => [
    name,
    planned ? { ...flag, help: `${planned.join(', ')}: ${flag.help}`, actions: planned } : flag,
  ])
  return {
    ...command,
    flags: { ...command.flags, ...Object.fromEntries(flags) },
    async run(parsed, context) {
      if (planned?.includes(parsed.operands[0] ?? command.defaultAction ?? '') === false)
        return await command.run(parsed, context)
      const { lines, asks } = await plan(parsed, context)
      if (parsed.set('dry-run')) {
        const shown = lines.length > 0 ? lines : ['There is nothing to change.']
        for (const line of parsed.set('json') ? [JSON.stringify({ plan: lines })] : shown) context.print(line)
        return 0
      }
      const isAsked = asks && context.interactive && !parsed.set('yes')
      // Scripts read the results from stdout, as before. A person must see the plan in spite of --quiet.
      for (const line of lines) isAsked ? context.print(line) : context.progress.note(line)
      if (isAsked) await confirm({ asker: terminalAsker(context.signal) }, 'yes', 'add --yes')
      return await command.run(parsed, context)
    },
  }
}

/** `terminalAsker` asks on stderr, and reads stdin. */
export function terminalAsker(signal: AbortSignal): Asker {
  return {
    secret: askAt(process.stdin, process.stderr),
    async line(question) {
      // Without `terminal`, Ctrl-C stays a signal, and the end of the input an empty answer.
      using lines = createInterface({ input: process.stdin, output: process.stderr, terminal: false })
      const closed = new Promise<string>(resolve => lines.once('close', () => resolve('')))
      return await Promise.race([lines.question(question, { signal }), closed])
    },
  }
}
