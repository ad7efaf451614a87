// A long run, as a program that prints JSON. tap follows each promise, which would make it several times as slow.
//
//   main.ts races PART PARTS      every PARTS-th race, from PART on
//   main.ts storms FIRST COUNT

import { allRaces, playRace } from './races.ts'
import { runSeed } from './run.ts'

const [kind, ...words] = process.argv.slice(2)
const [first, count] = words.map(Number)
const result = { runs: 0, failovers: 0, violations: [] }
const note = (name: string, violation: Error | undefined): void => {
  result.runs++
  if (violation !== undefined) result.violations.push(`${name}: ${violation.message}`)
}
if (kind === 'races')
  for (const race of (await allRaces()).filter((_, at) => at % count === first))
    note(race, await playRace(race))
else
  for (let seed = first; seed < first + count; seed++) {
    const { failovers, violation } = await runSeed(seed)
    // The calm at the end of each run has one.
    result.failovers += failovers - 1
    note(`seed ${seed}`, violation)
  }
process.stdout.write(JSON.stringify(result))
