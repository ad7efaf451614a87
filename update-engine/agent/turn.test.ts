import t from 'tap'
import { CODES } from '../release/failure.ts'
import { awaitsTurn } from './turn.ts'

const OFFER = { version: '1.1.0', base: undefined }

t.equal(awaitsTurn(undefined, CODES.request), undefined, 'a server that restarts changes nothing')
t.equal(awaitsTurn({ reason: 'a later stage', isSoon: true }), true)
t.equal(awaitsTurn({ reason: 'halted' }), false)
t.equal(awaitsTurn(OFFER), false)
t.equal(awaitsTurn(OFFER, CODES.transfer), true, 'a broken download is tried again in the window')
t.equal(awaitsTurn(OFFER, CODES.stateFull), false, 'lasting trouble is left to the timer')
