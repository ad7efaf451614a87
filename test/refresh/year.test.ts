import t from 'tap'
import { temporaryFolder } from '../cli/lib/folder.ts'
import { FAST, FAULTS, Year } from './year.ts'

/** An alert of each fault has these words. A lost or hung builder and an absent etcd look alike from the report. */
const CAUSES = {
  'mirror down': 'status 503',
  'mirror stale': "Debian's mirror has had nothing new",
  'mirror half synchronised': 'not on the mirror',
  'wrong signature': 'signature of the index',
  'version goes down': 'sudo is held because the mirror has only the older',
  'build fails': 'a library is missing',
  'disk full': 'the disk of core-0 has 1.0 GB free',
  'power cuts': 'the last run was cut off',
  'etcd down': 'has not finished a run',
  'server down': 'server does not answer',
  'builder hangs': 'has not finished a run',
  'builder lost': 'has not finished a run',
  'broken package': 'has failed the rehearsal',
  'broken package unrehearsed': 'has failed on a machine',
  'machine stuck': 'is missing on 1 of 3 machines',
  'release lost': 'core-0 has lost release 20',
  'folder lost': 'core-0 has lost all its releases',
  'clock a year ahead': 'clock',
  'clock 3 days ahead': 'clock',
  'clock a year behind': 'clock',
}

t.setTimeout(0)
t.test('400 nights with faults', { timeout: 0 }, async t => {
  const year = new Year(await temporaryFolder(t, FAST, 'orlop-year-'), Number(process.env.SEED ?? 1))
  await year.live(400)
  const { broken, counts, messages } = year
  t.strictSame([...broken], [], JSON.stringify(counts))
  t.ok(counts.releases > 60 && counts.cuts > 0 && counts.filesMax < 120)
  const said = words => messages.filter(({ text }) => text.toLowerCase().includes(words.toLowerCase()))
  t.strictSame(
    FAULTS.filter(kind => !said(CAUSES[kind]).some(({ fault }) => fault === kind)),
    [],
    'an alert names the cause of each fault',
  )
  t.ok(said('All 3 machines run').length > 50, `${said('All 3 machines run').length} releases are announced`)
  t.equal(said('The security support of Node 24 ends').length, 1)
})
