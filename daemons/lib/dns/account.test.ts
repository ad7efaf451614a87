import t from 'tap'
import { describeFailure } from '../errors.ts'
import { accountFrom } from './account.ts'
import { isPublicAddress } from './addresses.ts'

const TOKEN = 'k'.repeat(40)

function said(word, env) {
  try {
    return accountFrom(word, env)
  } catch (error) {
    return describeFailure(error)
  }
}

t.test('the token comes from the environment, and no message has it', async t => {
  t.strictSame(said('Hetzner', { HCLOUD_TOKEN: `${TOKEN}\r\n`, HCLOUD_ENDPOINT: '' }), {
    provider: 'hetzner',
    token: TOKEN,
  })
  const refusals = [
    ['hetzner', { CLOUDFLARE_API_TOKEN: TOKEN }, /^HCLOUD_TOKEN is not set/],
    ['hetzner', { HCLOUD_TOKEN: `"${TOKEN}"` }, /without quotes/],
    ['hetzner', { HCLOUD_TOKEN: `${TOKEN}\nX-Other: 1` }, /is not a token/],
    ['route53', {}, /^unknown DNS provider 'route53'; write cloudflare or hetzner/],
    ['constructor', {}, /^unknown DNS provider/],
    [TOKEN, {}, /^unknown DNS provider;/],
  ]
  for (const [word, env, pattern] of refusals) {
    t.match(said(word, env), pattern)
    t.notMatch(said(word, env), TOKEN)
  }
})

t.test('the token travels unencrypted only to a private address', async t => {
  const apiOf = HCLOUD_ENDPOINT => said('hetzner', { HCLOUD_TOKEN: TOKEN, HCLOUD_ENDPOINT })
  for (const url of ['https://api.example.com/v1', 'http://10.0.2.2:8080/v1'])
    t.equal(apiOf(`${url}/`).api, url)
  for (const url of [
    'http://api.example.com',
    'http://203.0.113.5',
    'http://[2001:db8::1]',
    'https://u:p@example.com',
    'example.com',
  ])
    t.match(apiOf(url), /^HCLOUD_ENDPOINT is invalid/, url)
})

t.test('public addresses', async t => {
  const open = ['203.0.113.5', '172.32.0.1', '100.128.0.1', '11.0.0.1', '223.0.0.1']
  const others = [
    '10.0.0.1',
    '172.31.0.1',
    '100.64.0.1',
    '192.168.1.1',
    '0.0.0.0',
    '224.0.0.1',
    '1.2.3',
    '01.2.3.4',
    '1.2.3.256',
  ]
  t.strictSame([...open, ...others].filter(isPublicAddress), open)
})
