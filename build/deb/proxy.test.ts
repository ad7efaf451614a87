import t from 'tap'
import { aptProxiesOf, ignoredProxies, proxySetting, proxyUrl } from './proxy.ts'

t.test('the setting that applies to a server', async t => {
  const apt = aptProxiesOf(
    'Acquire::http { Proxy "http://plain"; Proxy::near.test "DIRECT"; }; Acquire::https::Proxy "http://tls";',
  )
  const cases: [url: string, environment: Record<string, string>, proxy: string | undefined][] = [
    ['http://far.test', {}, 'http://plain'],
    ['https://far.test', {}, 'http://tls'],
    ['https://near.test', {}, undefined],
    ['https://far.test', { http_proxy: 'http://a', HTTPS_PROXY: 'http://b' }, 'http://b'],
    ['https://far.test', { http_proxy: 'http://a' }, 'http://a'],
    ['http://far.test', { all_proxy: 'http://c' }, 'http://plain'],
    ['http://far.test', { http_proxy: 'socks5://c' }, 'http://plain'],
  ]
  for (const [url, environment, proxy] of cases)
    t.equal(
      proxySetting(new URL(url), environment, apt)?.value,
      proxy,
      `${url} ${JSON.stringify(environment)}`,
    )
  t.equal(proxyUrl('proxy.test:3128'), 'http://proxy.test:3128')
})

t.test('settings that cannot be used are named', async t => {
  const said = (environment: Record<string, string>, configuration = ''): string[] =>
    ignoredProxies(['http://a.test', 'http://b.test'], environment, aptProxiesOf(configuration)).map(
      line => line.split(': downloads')[0]!,
    )
  t.strictSame(said({ ALL_PROXY: 'socks5h://p:1' }), ['ALL_PROXY is ignored (socks5h:// is not supported)'])
  t.strictSame(said({ http_proxy: 'http://p:port' }), ['http_proxy is ignored (invalid URL)'])
  t.strictSame(said({}, 'Acquire::http::Proxy-Auto-Detect "/x";'), [
    "apt's acquire::http::proxy-auto-detect is ignored",
  ])
  t.strictSame(said({ http_proxy: 'p:1' }), [])
})
