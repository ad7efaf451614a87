// The whole table of mirrors: those of `mirrors.test.ts`, one that hangs, and Debian's nginx in five roles.
import t, { type Test } from 'tap'
import { openOriginals } from '../compat/lib/programs.ts'
import { patience } from '../lib/pace.ts'
import { startMocks } from '../lib/update/habits.ts'
import { startNginx } from '../lib/update/nginx.ts'
import { makeStock, playTable, type Stock, type Trial } from '../lib/update/trial.ts'
import { serveFiles } from '../lib/update/web.ts'

t.setTimeout(patience(600_000))

const tools = await openOriginals()

/** The last column is an answer that proves that nginx has played its role. */
const ROLES: [name: string, directives: string, answer: string][] = [
  ['plain', '', '206'],
  ['gzip on', 'gzip on; gzip_types *;', '206'],
  ['max_ranges 0', 'max_ranges 0;', '200'],
  ['a cold proxy_cache', 'proxy_pass ORIGIN; proxy_cache cache; proxy_cache_valid 200 1m;', '200'],
  ['limit_req with 429', 'limit_req zone=few burst=1 nodelay; limit_req_status 429;', '429'],
]

async function startRole(
  t: Test,
  stock: Stock,
  origin: string,
  [role, directives, answer]: (typeof ROLES)[number],
): Promise<Trial> {
  const nginx = await startNginx(tools, stock.mirror.folder, directives.replace('ORIGIN', origin))
  let stopped: Promise<string[]> | undefined
  const stop = (): Promise<string[]> => (stopped ??= nginx.stop())
  t.teardown(stop)
  return {
    name: `nginx: ${role}`,
    mirror: nginx.url,
    async finish(t) {
      const groups = Map.groupBy((await stop()).sort(), line => line)
      t.ok(groups.has(answer), `nginx: ${role}: it has answered ${answer}`)
      if (answer === '200') t.ok(groups.get('200')!.length > 3, `nginx: ${role}: also for ranges`)
      return [...groups].map(([line, { length }]) => `${length} × ${line}`).join(', ')
    },
  }
}

t.test('an update ends well with each mirror', async t => {
  const stock = await makeStock(t)
  const origin = await serveFiles(stock.files)
  t.teardown(() => origin.close())
  const silent = await serveFiles(stock.files, () => {})
  const hanging: Trial = {
    name: 'first of two: never answers',
    mirror: `${silent.url},${origin.url}`,
    async finish(t) {
      silent.close()
      t.equal(silent.requests.length, 1, 'a mirror that hangs costs one wait')
      return `${silent.requests.length} + others`
    },
  }

  const trials = [...(await startMocks(stock)), hanging]
  for (const role of ROLES) trials.push(await startRole(t, stock, origin.url, role))
  await playTable(t, stock, trials)
})
