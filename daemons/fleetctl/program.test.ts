import t from 'tap'
import { runProgram } from './program.ts'

t.test('login and logout take no abbreviation from an older command', async t => {
  const commandOf = async word => {
    let said = ''
    const say = text => (said += text)
    await runProgram(['help', word], { out: say, err: say })
    return /fleetctl (\S+) - /.exec(said)?.[1]
  }
  t.strictSame(await Promise.all(['lo', 'log', 'logi', 'logo', 'de', 'dep', 'l'].map(commandOf)), [
    'load',
    'logs',
    'login',
    'logout',
    'destroy',
    'deploy',
    undefined,
  ])
})

t.test('an unknown word does not pass in silence', async t => {
  let said = ''
  const io = { env: {}, out: () => {}, err: text => (said += text) }
  t.equal(await runProgram(['--help', 'nonsense'], io), 2)
  t.equal(await runProgram(['version', 'nonsense'], io), 0)
  t.match(
    said,
    /^unknown command "nonsense".*\nWARNING: version takes no arguments, and has ignored "nonsense"\n$/,
  )
})
