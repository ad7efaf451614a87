import { text } from 'node:stream/consumers'
import { describeFailure } from '#lib/errors.ts'
import type { Progress } from '#lib/progress.ts'
import { buildParts } from './host/build.ts'
import type { Job } from './job.ts'

/** Whoever has started the builder shows these lines, on a terminal of their own. */
const progress: Progress = {
  note: line => void process.stderr.write(`${line}\n`),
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
  progress.note(line)
  process.exitCode = 1
}
process.stderr.write('', () => process.exit())
