import t from 'tap'
import { plainText } from './text.ts'

t.test('comments may be in any code page, and nothing else', t => {
  const unit = '# für alle\n[Service]\n  ; déjà vu\nExecStart=/bin/true\n'
  t.equal(
    plainText(Buffer.from(unit, 'latin1'), 'a.service'),
    '# f?r alle\n[Service]\n  ; d?j? vu\nExecStart=/bin/true\n',
  )
  t.equal(plainText(Buffer.from(`\ufeff${unit}`), 'a.service'), unit)
  t.throws(() => plainText(Buffer.from(unit.replace('true', 'très'), 'latin1'), 'a.service'), {
    name: 'UserError',
    message: /^a\.service: line 4: is not UTF-8 but an older code page: /,
  })
  t.end()
})
