import { oldTrials } from '../trial.ts'
import type { Publisher } from './publish.ts'
import { Survey } from './survey.ts'

/** The number of trial releases to keep. Each is as large as an image. */
export const TRIALS_KEPT = 3

/** Returns the old trial releases of the local folder that no other channel offers. */
export async function unusedTrials(publisher: Publisher, name: string, newest: string): Promise<string[]> {
  const survey = await Survey.take(publisher)
  const others = survey.names.filter(other => other !== name)
  const elsewhere = others.flatMap(other => survey.stateOf(other, Date.now()).releases)
  const versions = survey.local.releases.map(({ release }) => release.version)
  return oldTrials(versions, TRIALS_KEPT).filter(
    old => old !== newest && !elsewhere.some(({ version }) => version === old),
  )
}
