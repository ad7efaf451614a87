// Real projects, which are other people's files and so not in this repository. ORLOP_COMPOSE_CASES names their folder.

import { execFile, execFileSync } from 'node:child_process'
import fs from 'node:fs'
import { dirname, join, resolve } from 'node:path'
import t from 'tap'
import { parseUnit } from '#lib/fleet/unit/file.ts'
import { nameProblem } from '#lib/fleet/unit/name.ts'
import { optionsProblem, optionsWarnings } from '#lib/fleet/unit/validate.ts'
import { findCompose } from '../compat/lib/compose.ts'
import { ownFolder } from '../etcd/lib/program.ts'
import { verifyUnits } from './verify.ts'

const CASES = process.env.ORLOP_COMPOSE_CASES
const FLEETCTL = join(import.meta.dirname, '../../daemons/fleetctl/main.ts')
/** Compose 2.26 refuses the `include` of this one. ORLOP_COMPOSE names the folder of a newer docker-compose. */
const NEEDS_NEWER = 'wger-project/docker'
/** These projects mount a folder that they lack and only read, which Compose makes empty. The refusal names this flag. */
const FLAGS = { 'getsentry/self-hosted': ['--empty-data', './certificates'] }

t.setTimeout(0)

function standIn(path, { kind, bytes, files = 1 }) {
  if (fs.existsSync(path)) return
  const paths = kind === 'file' ? [path] : Array.from({ length: files }, (_, at) => join(path, `file-${at}`))
  fs.mkdirSync(kind === 'file' ? dirname(path) : path, { recursive: true })
  for (const file of paths) fs.writeFileSync(file, Buffer.alloc(Math.ceil(bytes / paths.length), 'x'))
}

t.test(
  'each project ends as its index says',
  { skip: CASES === undefined && 'ORLOP_COMPOSE_CASES is not set', timeout: 0 },
  async t => {
    const PATH = process.env.ORLOP_COMPOSE ?? (await findCompose())
    const own = await ownFolder(t)
    const units = {}
    for (const [at, one] of JSON.parse(fs.readFileSync(join(CASES, 'index.json'), 'utf8')).entries()) {
      const title = `${one.folder} ${one.files.join(' ')}: ${one.expect}`
      if (one.repository === NEEDS_NEWER && process.env.ORLOP_COMPOSE === undefined) {
        t.pass(title, { skip: 'it needs a newer Compose, by ORLOP_COMPOSE' })
        continue
      }
      const [top] = one.folder.split('/')
      fs.cpSync(join(CASES, top), join(own, `${at}`, top), { recursive: true })
      // The copy keeps the modes of the cases, which may be read-only.
      execFileSync('chmod', ['-R', 'u+w', join(own, `${at}`)])
      const cwd = join(own, `${at}`, one.folder)
      for (const [path, what] of Object.entries(one.present ?? {})) standIn(resolve(cwd, path), what)
      const words = [
        FLEETCTL,
        'deploy',
        '--print',
        '--json',
        '-p',
        'app',
        ...(FLAGS[one.repository] ?? []),
        ...one.files,
      ]
      // The .env of n8n puts DATA_FOLDER below /root, where an ordinary user cannot tell what exists.
      const env = { PATH, HOME: '/home/user', DATA_FOLDER: join(own, 'absent'), ...one.vars }
      const options = { cwd, env, maxBuffer: 1 << 26 }
      const { status, out, err } = await new Promise(done =>
        execFile(process.execPath, words, options, (error, out, err) =>
          done({ status: error?.code ?? 0, out, err }),
        ),
      )
      const printed = out === '' ? undefined : JSON.parse(out)
      const end =
        printed === undefined ? 'compose refuses' : printed.refusals.length > 0 ? 'refused' : 'units'
      const unnamed = (one.because ?? []).filter(key => !err.includes(key === 'size' ? '2 MiB' : key))
      const services = new Set(
        Object.keys(printed?.containers ?? {}).map(name => name.replace(/\.r1\.\d+$/, '')),
      ).size
      t.strictSame(
        { end, status, unnamed, services, hasStack: /\n +at /.test(err) },
        {
          end: one.expect,
          status: one.expect === 'units' ? 0 : 1,
          unnamed: [],
          services: one.expect === 'units' ? one.services : 0,
          hasStack: false,
        },
        title,
        { err },
      )
      for (const [name, text] of Object.entries(printed?.units ?? {})) units[`c${at}-${name}`] = text
    }
    const refused = Object.entries(units).flatMap(([name, text]) => {
      const problem =
        nameProblem(name) ?? optionsProblem(parseUnit(text)) ?? optionsWarnings(parseUnit(text))[0]
      return problem === undefined ? [] : [`${name}: ${problem}`]
    })
    const count = Object.keys(units).length
    t.strictSame(refused, [], `fleet takes all ${count} units`)
    t.equal(await verifyUnits(t, units), '', `systemd-analyze verify takes all ${count} units`)
    t.match(
      await verifyUnits(t, { 'bad.service': '[Service]\nExecStart=/bin/true\nRestart=often\n' }),
      /often/,
      'and it can refuse',
    )
  },
)
