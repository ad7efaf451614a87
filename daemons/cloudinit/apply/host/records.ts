import { describeFailure } from '#lib/errors.ts'
import { replaceFile } from '#lib/host/durable.ts'
import { isThere } from '#lib/host/files.ts'
import { judgeRecord, RECORDS, type Reading, type RecordName, recordPath, witnessPath } from '../records.ts'
import { makeParents } from './files.ts'
import { locate, readText, STATE_LOST, type Target } from './machine.ts'

/** `readRecord` returns a record's text, or why there is none. */
export async function readRecord(name: RecordName, target: Target): Promise<Reading> {
  const file = await readText(locate(target, recordPath(name))).then(
    text => (text === undefined ? ('absent' as const) : { text }),
    () => 'unreadable' as const,
  )
  return judgeRecord(name, {
    isStateLost: await isThere(locate(target, STATE_LOST)),
    file,
    hasWitness: await isThere(locate(target, witnessPath(name))),
  })
}

/** `writeRecord` replaces a record. Its witness comes second, so that a power cut cannot make a record look lost. */
export async function writeRecord(
  name: RecordName,
  content: object,
  target: Target,
  mode?: number,
): Promise<void> {
  await makeParents(recordPath(name), target)
  await replaceFile(locate(target, recordPath(name)), `${JSON.stringify(content)}\n`, mode ? { mode } : {})
  await witnessRecord(name, target)
}

/** `witnessRecords` gives each record its witness, which an earlier release did not write and a reset removes. */
export async function witnessRecords(target: Target): Promise<void> {
  for (const name of RECORDS) await witnessRecord(name, target)
}

async function witnessRecord(name: RecordName, target: Target): Promise<void> {
  const witness = witnessPath(name)
  try {
    if (!(await isThere(locate(target, recordPath(name)))) || (await isThere(locate(target, witness)))) return
    await makeParents(witness, target)
    await replaceFile(locate(target, witness), '')
  } catch (error) {
    // The record itself is safe, so a full STATE does not keep the disks from being used.
    target.log(`${witness} is not written: ${describeFailure(error) ?? error}`)
  }
}
