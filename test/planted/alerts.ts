import { edits, type Mistake } from '../lib/planted/bug.ts'

const ALERTS = 'daemons/apps/alerts'
const TROUBLES = 'daemons/lib/troubles'

const inDecision = (name: string, grep: string, from: string, to: string): Mistake => ({
  name,
  edits: edits(`${ALERTS}/decide.ts`, [from, to]),
  test: `${ALERTS}/decide.test.ts`,
  grep,
})
const inTroubles = (name: string, file: string, from: string, to: string): Mistake => ({
  name,
  edits: edits(`${TROUBLES}/${file}`, [from, to]),
  test: 'test/dashboard/troubles.test.ts',
})

/** Mistakes that lose an alert, repeat one, or give a false one. */
export const ALERT_MISTAKES: readonly Mistake[] = [
  inDecision(
    'alertGapRestartsWait',
    '/crash loop/',
    'missed >= CLOSE_MINUTES',
    'missed >= CLOSE_MINUTES || !old.opened',
  ),
  inDecision(
    'alertClosesAtOnce',
    '/crash loop/',
    'missed >= CLOSE_MINUTES',
    'missed >= (old.opened ? 0 : CLOSE_MINUTES)',
  ),
  inDecision('alertUnseenIsClosed', '/cannot be seen/', 'unseen.includes(old.source)', 'false'),
  inDecision('alertRestartsAddUp', '/planned/', 'old.restart.of === restartOf', 'true'),
  inDecision('alertRestartsHideAll', '/planned/', ' || old.missed === undefined)', ')'),
  inDecision('alertFailureForgotten', '/nothing is lost/', '{ ...outbox, dueIn,', '{ ...EMPTY, dueIn,'),
  inDecision(
    'alertEndReplacesOpening',
    '/nothing is lost/',
    '...others, ...untold, change',
    '...others, change',
  ),
  inDecision(
    'alertOldEndKept',
    '/nothing is lost/',
    'changes = [...others, change]',
    'changes = [...changes, change]',
  ),
  inDecision('alertMuteIgnored', '/muted/', ' && !isMuted', ''),
  inTroubles('alertQuotesContainer', 'apps.ts', 'causeOf(app, service).text', 'service.why'),
  inTroubles('alertForEachService', 'apps.ts', "return { kind: 'effect' }", 'return {}'),
  inTroubles('alertLockExplainsAll', 'troubles.ts', 'places.includes(undefined)', 'true'),
  {
    name: 'alertMentionsChannel',
    edits: edits(`${ALERTS}/message.ts`, ['.map(chatText)', '']),
    test: `${ALERTS}/message.test.ts`,
  },
]
