import t from 'tap'
import { describeOperation, StatusReader } from './status.ts'

const BLOCK = `LAST_CHECKED_TIME=1712854417
PROGRESS=0.160216
CURRENT_OP=UPDATE_STATUS_DOWNLOADING
NEW_VERSION=1.5.0
NEW_SIZE=458234665
`

t.test('the status of an update, in pieces', async t => {
  for (const length of [1, 7, 1000]) {
    const reader = new StatusReader()
    for (let at = 0; at < BLOCK.length; at += length) reader.update(BLOCK.slice(at, at + length))
    t.strictSame(reader.status, { operation: 'DOWNLOADING', progress: 0.160216, version: '1.5.0' })
    t.notOk(reader.update(BLOCK), 'nothing new')
    t.ok(reader.update('CURRENT_OP=UPDATE_STATUS_UPDATED_NEED_REBOOT\nsomething else\n'))
    t.equal(reader.status.operation, 'UPDATED_NEED_REBOOT')
    t.strictSame(reader.others, ['something else'])
  }
  t.equal(describeOperation('VERIFYING'), 'reading it back')
  t.equal(describeOperation('A_NEW_ONE'), 'a new one')
})
