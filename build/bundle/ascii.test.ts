import { runInNewContext } from 'node:vm'
import t from 'tap'
import { asciiOnly } from './ascii.ts'

t.test('an escaped regular expression matches what it matched before', async t => {
  const sample = 'µ μ Μ “x” \\é é 😀 u00e9'
  for (const pattern of ['/µ|μ/gi', '/[“„]x[^“]/g', '/\\é/g', '/\\\\é/g', '/😀/g', '/[😀]/gu', '/[à-ÿ]/g']) {
    const script = `JSON.stringify(sample.match(${pattern}))`
    t.match(asciiOnly(script), /^[ -~]+$/, pattern)
    t.equal(runInNewContext(asciiOnly(script), { sample }), runInNewContext(script, { sample }), pattern)
  }
})

t.test('the raw text of a template stays as it is', async t => {
  t.equal(runInNewContext(asciiOnly('String.raw`\\d+ μs`')), '\\d+ μs')
})
