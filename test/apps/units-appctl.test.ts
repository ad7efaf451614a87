import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import { createServer, type ServerResponse } from 'node:http'
import { tmpdir } from 'node:os'
import t, { type Test } from 'tap'
import { tryTool } from '#lib/host/run.ts'
import { failureOf } from '../../daemons/apps/api/refusal.ts'
import { Mesh } from '../../daemons/apps/units/host/mesh.ts'

const MAIN = new URL('../../daemons/apps/ctl/main.ts', import.meta.url).href
const UNIT = 'shop.web.r1@1.service'
const line = (value: object) => `${JSON.stringify(value)}\n`

/** Runs appctl against an appd that gives these answers in turn. */
async function run(t: Test, args: string[], ...answers: ((response: ServerResponse) => void)[]) {
  const folder = mkdtempSync(`${tmpdir()}/appctl-`)
  const paths: string[] = []
  const server = createServer((request, response) => {
    paths.push(decodeURIComponent(request.url!))
    answers.shift()!(response)
  }).listen(`${folder}/sock`)
  t.teardown(() => void server.close(() => rmSync(folder, { recursive: true })))
  await once(server, 'listening')
  const script = `import('${MAIN}').then(m => m.main(process.argv.slice(2), process.argv[1])).then(process.exit)`
  const { status, stdout, stderr } = await tryTool(process.execPath, [
    '-e',
    script,
    '--',
    `${folder}/sock`,
    ...args,
  ])
  return { status, out: stdout.toString(), lines: stderr.split('\n'), paths }
}

t.test('appctl asks again when appd restarts', async t => {
  const { status, lines, paths } = await run(
    t,
    ['ready', UNIT],
    response =>
      response.write(line({ progress: '' }) + line({ progress: 'waiting' }), () => response.destroy()),
    response => response.end(line({ result: {} })),
  )
  t.strictSame([status, paths], [0, Array(2).fill(`/v1/units/${UNIT}/ready`)])
  t.match(lines.join('\n'), /^waiting\nappd on this machine does not answer: .*$/)
})

t.test('a failure is one line, and is not tried again', async t => {
  const error = { code: 400, message: 'volume\nis missing' }
  const { status, lines, paths } = await run(t, ['create', UNIT], response => response.end(line({ error })))
  t.strictSame([status, lines, paths.length], [1, ['volume is missing'], 1])
})

t.test('help and a wrong command line ask nothing', async t => {
  const [help, wrong] = [await run(t, ['create', '--help']), await run(t, ['create'])]
  t.strictSame([help.status, wrong.status, help.paths, wrong.paths], [0, 2, [], []])
  t.match(help.out, /usage: appctl create UNIT/)
})

t.test('a meshd that is away gives the code after which appctl asks again', async t => {
  const error = await new Mesh(`${t.testdir()}/none`).set('drain', 'a').catch(error => error)
  t.equal(failureOf(error)?.code, 503)
})
