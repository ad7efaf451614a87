import { generateKeyPairSync } from 'node:crypto'
import { PassThrough } from 'node:stream'
import t from 'tap'
import { askAt, Passphrases } from './passphrase.ts'

/** A terminal that notes whether it shows what is typed. */
function terminal() {
  const input = Object.assign(new PassThrough(), {
    isRaw: false,
    setRawMode(isRaw) {
      input.isRaw = isRaw
    },
  })
  const shown = []
  const ask = askAt(input, { write: text => void shown.push(text) })
  return { input, shown, ask }
}

t.test('what is typed is not shown', async t => {
  const { input, shown, ask } = terminal()
  const answer = ask('Passphrase: ')
  t.ok(input.isRaw)
  input.write('sechret')
  input.write('\x7f\x7f\x7f\x7f\x7fcret wörds\r')
  t.equal(await answer, 'secret wörds')
  t.strictSame(shown, ['Passphrase: ', '\n'])
  t.notOk(input.isRaw)
  const second = ask('Again: ')
  input.write('x\n')
  t.equal(await second, 'x')
})

t.test('a file as Windows saves it', async t => {
  const folder = t.testdir({
    utf8: '\ufeffsecret words\r\n',
    utf16: Buffer.from('\ufeffsecret words\r\n', 'utf16le'),
  })
  const { privateKey } = generateKeyPairSync('ed25519')
  const pem = passphrase =>
    privateKey.export({ type: 'pkcs8', format: 'pem', cipher: 'aes-256-cbc', passphrase })
  for (const name of ['utf8', 'utf16'])
    t.equal(
      await (await Passphrases.find(`${folder}/${name}`, {}, undefined)).choose('keys'),
      'secret words',
      name,
    )
  const marked = await Passphrases.find(`${folder}/utf8`, {}, undefined)
  for (const passphrase of ['secret words', '\ufeffsecret words'])
    t.ok((await marked.openPem(pem(passphrase), 'a.key')).equals(privateKey))
})

t.test('^C ends it', async t => {
  const { input, ask } = terminal()
  const answer = ask('Passphrase: ')
  input.write('abc\x03')
  await t.rejects(answer, { name: 'UserError', message: 'interrupted' })
  t.notOk(input.isRaw)
})
