import t from 'tap'
import { chatLine } from './chat.ts'

t.test('the words of a machine stay text in a chat', async t => {
  const text = '<!channel>\n@here & [safe](http://x) \u202ea@1.service'
  t.equal(
    chatLine({ group: 'beta', text }),
    'group beta: &lt;!channel&gt; @\u200bhere &amp; [safe]\u200b(http://x)  a@1.service',
  )
})
