// The first of three servers cannot boot from its disk, because its hoster starts a kernel of its own. That shows only after
// the disk is erased, and must cost no other server its system.

import { readFile } from 'node:fs/promises'
import t from 'tap'
import { installPackage, NO_BUILDER, Operator, openSite } from './lib/operator.ts'
import { BOOT_ID, eventually, FILES } from './lib/steps.ts'

/** The partition table and the boot loader, which no file holds. */
const DISK_HEAD = 'head -c 2M /dev/vda | sha256sum'
/** It is so long that only the command, and no timer, can bring the old systems back while the test waits. */
const WAY_BACK_MINUTES = '60'

t.setTimeout(0)

await t.test('on three servers', { timeout: 0 }, async t => {
  const site = await openSite(t)
  const ann = await Operator.open(site, 'ann', await installPackage(t))
  const key = ann.user.publicKey
  const first = await site.rent({ key, hostKernel: true })
  const others = [await site.rent({ key }), await site.rent({ key, network: 'static', root: 'md' })]
  const onOthers = (command: string) => Promise.all(others.map(({ dest }) => ann.ssh(dest, command)))
  for (const server of [first, ...others]) await server.untilLogin()
  await onOthers('echo precious > /srv/data')
  const [hashes, boots] = [await onOthers(`${FILES}; ${DISK_HEAD}`), await onOthers(BOOT_ID)]

  const { status, text } = await ann.type([
    ...['create', ...[first, ...others].map(({ dest }) => dest), '--quick', ...NO_BUILDER],
    ...['--boot-wait', '3', '--way-back', WAY_BACK_MINUTES],
  ])
  t.equal(status, 1)
  for (const name of ['core-02', 'core-03']) t.match(text, `${name}: starting Orlop from memory`)
  t.strictSame(text.match(/\S+(?=: installing on)/g), ['core-01'])
  t.match(text, /core-01 has not come up from its disk.*old system/s)
  await eventually("the hoster's kernel, which finds no root", async () =>
    /ALERT! +UUID=\S+ does not exist/.test(await readFile(first.consoleFile, 'utf8')),
  )

  await eventually('the old systems', async () => (await onOthers(BOOT_ID)).every(id => !boots.includes(id)))
  const after = await onOthers(`${FILES}; ${DISK_HEAD}`)
  t.comment(after.join('\n'))
  t.strictSame(after, hashes, 'the other two are whole')
  t.strictSame(await onOthers('cat /srv/data'), ['precious', 'precious'])
  t.match(await ann.ssh(others[1]!.dest, 'cat /proc/mdstat'), '[UU]')
})
