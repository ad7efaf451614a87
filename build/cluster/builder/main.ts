import { text } from 'node:stream/consumers'
import { describeFailure } from '#lib/errors.ts'
import type { Progress } from '#lib/progress.ts'
import { buildParts } from './host/build.ts'
import { FAILURE, type Job } from './job.ts'

const told = new Set<string>()
/** The builder's caller shows these lines on its own terminal. */
const progress: Progress = {
  note(line) {
    // The system is prepared several times, and says the same each time.
    if (!told.has(line)) process.stderr.write(`${line}\n`)
    told.add(line)
  },
  begin: title => ({
    advance: () => undefined,
    end: summary => progress.note(summary ? `${title}: ${summary}` : title),
  }),
}

try {
  await buildParts(JSON.parse(await text(process.stdin)) as Job, progress)
} catch (error) {
  const line = describeFailure(error)
  if (line === undefined) throw error
  progress.note(`${FAILURE}${line}`)
  process.exitCode = 1
}
process.stderr.write('', () => process.exit())
