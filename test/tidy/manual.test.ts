// Each command in the pages on installing and booting is run verbatim by a test, or has a reason not to be.

import t from 'tap'
import { commandsOf, typed } from '../lib/manual.ts'
import { listSources } from './sources.ts'

const PAGES = ['vagrant.md', 'pxe.md', 'install.md', 'secure-boot.md', 'variants.md']
/** Commands that no test can run, by their beginning. */
const LEFT_OUT = {
  'sudo apt install ': 'changes the host',
  'sudo adduser ': 'changes the host',
  'sudo systemctl restart dnsmasq': 'needs the dnsmasq of the host; the test starts one with the same file',
  'sudo dd if=out/orlop-VERSION.iso ': 'needs a stick; the test starts a machine whose disk has these bytes',
  'VBoxManage startvm ': "needs VirtualBox's kernel driver; the test starts the machine without it",
  'vagrant box add https://boxes.example.org/':
    'that server is an example; the test adds the box from a folder',
}

t.test('the manual is what tests type', async t => {
  const asked = []
  for (const { path, text } of await listSources()) {
    if (!path.startsWith('test/')) continue
    for (const [, page, beginning] of text.matchAll(/typed\(\s*'([\w-]+\.md)',\s*'([^']+)'/g))
      asked.push({ page, beginning })
  }
  for (const { page, beginning } of asked) t.ok(typed(page, beginning), `${page}: ${beginning}`)
  for (const page of PAGES)
    for (const command of commandsOf(page)) {
      const isTyped = asked.some(one => one.page === page && command.startsWith(one.beginning))
      const isLeftOut = Object.keys(LEFT_OUT).some(beginning => command.startsWith(beginning))
      t.ok(isTyped || isLeftOut, `docs/${page} says '${command}', which a test has to run by typed()`)
    }
})

t.test('the first pages have no command outside the sessions that tests type', async t => {
  const texts = new Map(
    (await listSources()).map(({ path, text }) => [path, text.replaceAll(/ \\\n +/g, ' ')]),
  )
  const untyped = path =>
    texts
      .get(path)
      .replaceAll(/^```console\n.*?^```$/gms, '')
      .match(/^ *(\$|orlop|fleetctl|npm) .*/gm) ?? []
  for (const path of ['docs/tutorial.md', 'docs/production.md']) t.strictSame(untyped(path), [], path)
  const [, create] = /^\$ (.*)/m.exec(texts.get('docs/production.md'))
  t.strictSame(
    untyped('README.md'),
    [create],
    "the README's command for real servers is that of production.md",
  )
})

t.test('the index links every page', async t => {
  const pages = (await listSources()).filter(({ path }) => /^docs\/[^/]+\.md$/.test(path))
  const index = pages.find(({ path }) => path === 'docs/README.md')
  const unlisted = pages.filter(page => page !== index && !index.text.includes(`](${page.path.slice(5)})`))
  t.strictSame(
    unlisted.map(({ path }) => path),
    [],
  )
})
