import t from 'tap'
import { lookAtWindow, parseWindow } from './window.ts'

const SECOND = 1000
const MINUTE = 60 * SECOND
const HOUR = 60 * MINUTE

/** Returns the time until the machine may restart: 0 within the window. */
function waitOf(start, length, now) {
  const { leftMs, opensInMs } = lookAtWindow(parseWindow(start, length), new Date(now))
  return leftMs === undefined ? opensInMs : 0
}

t.test('each day and each week', t => {
  process.env.TZ = 'America/Los_Angeles'
  const cases = [
    ['00:15', '10s', '2015-05-21T00:00:00', 15 * MINUTE],
    ['00:00', '1h', '2015-05-21T00:00:00', 0],
    ['02:33', '10h', '2015-05-21T12:33:00', 0],
    ['02:33', '10h', '2015-05-21T12:33:01', 13 * HOUR + 59 * MINUTE + 59 * SECOND],
    ['23:05', '11h', '2015-05-21T09:33:01', 0],
    ['Thu 00:15', '10s', '2015-05-21T00:00:00', 15 * MINUTE],
    ['thursday 0:0', '1h', '2015-05-21T00:00:00', 0],
    ['Sun 02:33', '10h', '2015-05-17T12:33:00', 0],
    ['SAT 23:05', '11h', '2015-05-17T09:33:01', 0],
    ['Mon 9:00', '1h', '2015-05-30T23:00:00', 34 * HOUR],
    ['Sat 12:00', '1h', '2015-05-30T13:00:01', 7 * 24 * HOUR - HOUR - SECOND],
    ['Mon 00:00', '167h', '2015-05-31T22:59:59', 0],
  ]
  for (const [start, length, now, wait] of cases) t.equal(waitOf(start, length, now), wait, `${start} ${now}`)
  t.end()
})

t.test('summer time: by the clock on the wall', t => {
  process.env.TZ = 'Europe/Berlin'
  t.equal(waitOf('04:00', '1h', '2026-03-28T12:00:00'), 15 * HOUR, 'the night is an hour shorter')
  t.equal(waitOf('04:00', '1h', '2026-10-24T12:00:00'), 17 * HOUR, 'and longer')
  t.equal(waitOf('Sun 04:00', '1h', '2026-03-22T06:00:00'), 7 * 24 * HOUR - 3 * HOUR)
  t.equal(waitOf('02:30', '1h', '2026-03-29T03:30:00'), 0, 'a start that does not exist is an hour later')
  const open = lookAtWindow(parseWindow('01:00', '3h'), new Date('2026-10-25T00:30:00Z'))
  t.match(open, { leftMs: 1.5 * HOUR }, 'three hours, whatever the clock says after them')
  t.end()
})

t.test('what is not a window', t => {
  const wrong = [
    ['25:00', '1h', /invalid start "25:00"/],
    ['23:61', '1h', /start/],
    ['14', '1h', /start/],
    ['foo 14:00', '1h', /start/],
    ['sat 14:00 1', '1h', /start/],
    ['sat', '1h', /start/],
    ['sat 14:00', '1j', /invalid length "1j", expected a duration/],
    ['sat 14:00', '-1h', /length/],
    ['14:00', '0', /length/],
    ['14:00', '24h', /would never close/],
    ['sat 14:00', '168h', /would never close/],
  ]
  for (const [start, length, message] of wrong) t.throws(() => parseWindow(start, length), message, start)
  t.end()
})
