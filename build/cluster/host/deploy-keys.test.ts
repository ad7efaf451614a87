// Keys for CI and lines of authorized_keys, through the command line. A mistake here gives somebody a login.

import { mkdirSync, rmSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import t from 'tap'
import { DEPLOY_KEYS_FILE } from '#lib/apps/deploy-keys.ts'
import { dryRun, refuses } from '../../../test/lib/servers/guards.ts'
import { keyOf } from '../../../test/lib/servers/reports.ts'
import { erasing, Rig } from '../../../test/lib/servers/rig.ts'
import { fingerprintOf, parseLogins } from '../logins.ts'

const [CI, OTHER] = [keyOf('ci'), keyOf('other')]
const two = await Rig.created(t, 2, '', 1)

function written(files, rig = two.copy()) {
  for (const [name, text] of Object.entries(files)) {
    mkdirSync(dirname(join(rig.top, 'cluster', name)), { recursive: true })
    writeFileSync(join(rig.top, 'cluster', name), text)
  }
  return rig
}
const keysOn = (rig, number) => rig.world.at(number).files.get(DEPLOY_KEYS_FILE)

t.test('a key reaches every machine, also an added one, and goes with its line', async t => {
  const rig = written({
    'deploy_keys/shop': `# CI\r\n${CI}  ci "$(id)", github\r\n${CI} again\r\n`,
    'deploy_keys/blog': `from="198.51.100.0/24,!198.51.100.7",expiry-time="20300101Z"\t${OTHER}`,
    'deploy_keys/README.md': 'notes',
  })
  t.strictSame(await dryRun(t, rig, 'apply'), [
    'core-01, core-02:',
    `  + deploy key ${fingerprintOf(OTHER)} for blog`,
    '  + deploy key ci "$(id)", github for shop',
  ])
  await rig.must('apply --yes')
  await rig.must(`add ${erasing(3)}`)
  const blog = `restrict,command="orlop-redeploy blog ${fingerprintOf(OTHER)}",from="198.51.100.0/24,!198.51.100.7",expiry-time="20300101Z" ${OTHER} ${fingerprintOf(OTHER)}\n`
  const shop = `restrict,command="orlop-redeploy shop ${fingerprintOf(CI)}" ${CI} ci "$(id)", github\n`
  for (const number of [1, 2, 3]) {
    t.equal(keysOn(rig, number), blog + shop)
    t.notMatch(rig.world.at(number).files.get('/var/lib/coreos-install/user_data'), CI)
  }
  t.strictSame(await dryRun(t, rig, 'apply'), ['The machines are as the folder says.'])

  written({ 'deploy_keys/blog': OTHER }, rig)
  t.match((await dryRun(t, rig, 'apply')).join('\n'), /^core-01, core-02, core-03:\n {2}~ deploy keys$/)
  rmSync(join(rig.top, 'cluster/deploy_keys'), { recursive: true })
  rig.world.at(3).isDead = true
  const { printed, error } = await rig.type('apply --yes')
  t.match(printed.join('\n'), '  - deploy key ci "$(id)", github for shop')
  t.match(error, /core-03 is unreachable.*apply again/)
  t.strictSame([keysOn(rig, 1), keysOn(rig, 2), keysOn(rig, 3)], [undefined, undefined, blog + shop])
  rig.world.at(3).isDead = false
  await rig.must('apply --yes')
  t.equal(keysOn(rig, 3), undefined)
})

t.test('an old clone cannot bring a key back', async t => {
  const rig = written({ 'deploy_keys/shop': `${CI} ci\n` })
  await rig.must('apply --yes')
  const old = rig.copy()
  await written({ 'deploy_keys/shop': '' }, rig).must('apply --yes')
  old.world.at(1).files = rig.world.at(1).files
  await refuses(t, old, 'apply --yes', /has not seen that.*deploy_keys\/shop: \+ ssh-ed25519/s)
})

t.test('a file that would give a key more, or less, than it seems to is refused', async t => {
  for (const [files, message] of [
    [{ shop: `${keyOf('ann')} ann` }, /shop: the key ann is in authorized_keys too, and so is root/],
    [{ blog: CI, shop: `${CI} ci` }, /shop: the key ci deploys blog already; make a key for each app/],
    [{ 'shop.pub': CI }, /deploy_keys\/shop.pub is not named after an app/],
    [{ 'a" b': CI }, /is not named after an app/],
    [{ shop: 'OPENSSH PRIVATE KEY' }, /shop:1: .*give the file that ends in .pub/],
    [{ shop: `${CI} ci${OTHER} other` }, /shop:1: a key begins in the middle of this line/],
    [{ 'shop/ci.pub': CI }, /deploy_keys\/shop is a directory/],
    ...['pty', 'command="sh"', 'cert-authority', 'from="a",port-forwarding', 'from="a\\",pty,from="b"'].map(
      options => [{ shop: `${options} ${CI} ci` }, /the key ci has options that it cannot have/],
    ),
  ]) {
    const named = Object.entries(files).map(([name, text]) => [`deploy_keys/${name}`, text])
    await refuses(t, written(Object.fromEntries(named)), 'apply --yes', message)
  }
  await refuses(
    t,
    written({ deploy_keys: CI }),
    'apply --yes',
    /deploy_keys would be ignored; make it a folder/,
  )
  await refuses(t, written({ 'deploy_keys/shop': `pty ${CI}` }), `add ${erasing(3)}`, /has options/)
})

t.test('the plan names machines on which the login is not as the manual says', async t => {
  const rig = two.copy()
  rig.world.at(1).reports = { ownDeployUser: 'deploy:' }
  rig.world.at(2).reports = { lacksDeployShell: 'yes' }
  t.strictSame(await dryRun(t, rig, 'apply'), ['The machines are as the folder says.'])
  t.strictSame((await dryRun(t, written({ 'deploy_keys/shop': `${CI} ci` }, rig), 'apply')).slice(2), [
    'Note that the release on core-02 lets no deploy key in; run `orlop cluster update`.',
    'Note that the user deploy on core-01 is your own, so deploy keys log in as orlop-deploy.',
  ])
})

t.test('two keys on one line are refused, but keep nobody from the cluster', async t => {
  const rig = two.copy()
  rig.edit('authorized_keys', /\n$/, `${OTHER} bob\n`)
  await refuses(t, rig, 'apply --yes', /authorized_keys:1: a key begins in the middle.*a line of its own/)
  const status = await rig.type('status')
  t.match(status.printed.join('\n'), /core-02 .*authorized_keys:1: a key begins in the middle/s)
  await rig.copy().must('remove core-02 --yes')
  rig.edit('authorized_keys', OTHER, `\n${OTHER}`)
  t.strictSame(await dryRun(t, rig, 'apply'), ['core-01, core-02:', '  + login bob'])
})

t.test('a line that is not one key gets its way out', async t => {
  for (const [line, hint] of [
    [`${CI}${OTHER} bob`, /a line of its own/],
    [`${CI} ${OTHER}`, /a line of its own/],
    [`# Bob is next.${OTHER}`, /a line of its own/],
    ['---- BEGIN SSH2 PUBLIC KEY ----\nComment: "rsa-key"', /ssh-keygen -i -f FILE/],
    ['PuTTY-User-Key-File-3: ssh-ed25519', /private key.*puttygen FILE -L/],
  ])
    t.throws(() => parseLogins(line, 'keys'), { message: /^keys:1: /, hint }, line)
  const fine = [`#${OTHER}`, `# was: ${OTHER} bob`, `#sk-${OTHER}`, `${CI} my ssh-ed25519 key`].join('\n')
  t.strictSame(
    parseLogins(fine, 'keys').map(({ key }) => key),
    [CI],
  )
})
