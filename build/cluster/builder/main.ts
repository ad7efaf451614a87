import { text } from 'node:stream/consumers'
import { describeFailure } from '#lib/errors.ts'
import { buildParts } from './host/build.ts'
import { lineProgress } from './host/progress.ts'
import { FAILURE, type Job } from './job.ts'

const progress = lineProgress()
try {
  await buildParts(JSON.parse(await text(process.stdin)) as Job, progress)
} catch (error) {
  const line = describeFailure(error)
  if (line === undefined) throw error
  progress.note(`${FAILURE}${line.replaceAll(/\n\s*/g, ' ')}`)
  process.exitCode = 1
}
process.stderr.write('', () => process.exit())
