import t from 'tap'
import { asCalled, IN_CHECKOUT } from './calling.ts'

t.test('commands in messages are those that a person has', async t => {
  for (const [written, expected] of [
    ['gone; run `npm run orlop -- lock` to refresh it', 'gone; run `npx orlop lock` to refresh it'],
    ['  npm run orlop -- ssh core-01', '  npx orlop ssh core-01'],
    ['npm run orlop -- halt && npm run orlop -- up', 'npx orlop halt && npx orlop up'],
    ['No machines. `npm start` makes one.', 'No machines. `npx orlop up` makes one.'],
    ['examples:\n  npm start -- --instances 1\n', 'examples:\n  npx orlop up --instances 1\n'],
    ['build one with `npm run build`', 'build one with `npx orlop build`'],
  ] as const) {
    t.equal(asCalled('npx orlop', written), expected)
    t.equal(asCalled(IN_CHECKOUT, written), written)
  }
  for (const text of ['/images/npm start/a.raw: no such file', '`npm run builder`', '`npm started`'])
    t.equal(asCalled('orlop', text), text, 'what is not advice stays as it is')
})
