import { readFile, stat } from 'node:fs/promises'
import { delimiter, dirname, join, resolve } from 'node:path'
import type { Project } from '#lib/apps/project.ts'
import { Field } from '#lib/apps/translate/field.ts'
import { dockerfilesOf, sourcesOf } from '#lib/apps/translate/needs.ts'
import { Report } from '#lib/apps/translate/report.ts'
import { UserError } from '#lib/errors.ts'
import { isThere } from '#lib/host/files.ts'
import { tryTool } from '#lib/host/run.ts'
import { jsonIn } from '#lib/object.ts'
import { printable } from '#lib/printable.ts'
import { mayShortenPassword, nestedRoutesLine, unsetBesidePasswords } from '../route-mistakes.ts'
import { lookAt } from './project-sources.ts'

const USUAL_NAMES = ['compose.yaml', 'compose.yml', 'docker-compose.yaml', 'docker-compose.yml']
const COMMANDS = [['docker', 'compose'], ['docker-compose']] as const
const OLDEST = { major: 2, minor: 26 }
const INSTALL = `install Docker Compose ${OLDEST.major}.${OLDEST.minor} or newer, which needs no Docker daemon here; on a machine it is the extension compose`

export interface ProjectOptions {
  /** Without any, Compose takes its usual file and that file's override. */
  files: readonly string[]
  name?: string | undefined
  profiles: readonly string[]
  envFiles: readonly string[]
  /** Relative paths start here. */
  cwd?: string | undefined
}

interface Compose {
  /** Its program and first arguments. */
  words: string[]
  config(flags: string[], input?: string): Promise<{ file: Field; warnings: string[] }>
  /** Returns the merged file in YAML, with its variables not replaced. */
  written(flags: string[]): Promise<string>
}

export interface ReadProject {
  project: Project
  warnings: string[]
  /** The command line of Compose for this project, without a command. */
  compose: string[]
}

/**
 * `readProject` has Compose read its files, and looks at the paths and variables that they name.
 *
 * @throws UserError if Compose is absent or old, or with Compose's own message if it refuses
 */
export async function readProject(options: ProjectOptions, env: NodeJS.ProcessEnv): Promise<ReadProject> {
  const cwd = resolve(options.cwd ?? '.')
  const files = options.files.map(file => resolve(cwd, file))
  const folder = await folderOf(files, cwd, env)
  // Compose believes PWD, and its paths must begin like `folder` even if a link leads there.
  const compose = await findCompose(cwd, { ...env, PWD: cwd })
  const envFlags = options.envFiles.flatMap(file => ['--env-file', resolve(cwd, file)])
  const flags = [
    ...files.flatMap(path => ['-f', path]),
    ...(options.name === undefined ? [] : [`--project-name=${options.name}`]),
    ...options.profiles.map(profile => `--profile=${profile}`),
    ...envFlags,
  ]
  const { file, warnings } = await compose.config(flags)
  await refuseHiddenMistakes(files.length > 0 ? files : filesFound(cwd, env), file.value, warnings, () =>
    compose.written(flags),
  )
  const name = file.get('name').text()
  const needs = sourcesOf(file.value, folder)
  const sources: Project['sources'] = {}
  for (const path of needs.paths) sources[path] = await lookAt(path)
  for (const path of dockerfilesOf(file.value).values())
    if (await lacksDockerfile(path)) sources[path] = { kind: 'missing', isEmpty: true, bytes: 0 }
  const variables = await valuesOf(needs.variables, compose, [
    '-p',
    name,
    '--project-directory',
    folder,
    ...envFlags,
  ])
  return {
    project: { name, folder, compose: file.value, sources, variables },
    warnings,
    compose: [...compose.words, ...flags],
  }
}

/** `filesFound` returns the files that Compose may read if none is named. */
function filesFound(cwd: string, env: NodeJS.ProcessEnv): string[] {
  const named = env.COMPOSE_FILE ? env.COMPOSE_FILE.split(env.COMPOSE_PATH_SEPARATOR || delimiter) : undefined
  const usual = USUAL_NAMES.flatMap(name => [name, name.replace('.y', '.override.y')])
  return (named ?? usual).map(name => resolve(cwd, name))
}

async function refuseHiddenMistakes(
  files: readonly string[],
  compose: unknown,
  warnings: readonly string[],
  written: () => Promise<string>,
): Promise<void> {
  for (const path of files) {
    // A pipe, as of `-f <(…)`, has been read by Compose.
    const isFile = (await stat(path).catch(() => undefined))?.isFile()
    const line = isFile ? nestedRoutesLine(await readFile(path, 'utf8')) : undefined
    if (line !== undefined)
      throw new UserError(
        `${path}:${line}: x-routes has no effect there`,
        'move it to the top level, beside services',
      )
  }
  const unset = unsetBesidePasswords(compose, warnings)
  // The variable's name may be a part of the password, so it is not shown.
  if (unset.length > 0 && mayShortenPassword(unset, await written()))
    throw new UserError(
      'x-routes, users: Compose has replaced a variable that is not set by nothing, which may cut a password short',
      "set it; if a value has a $, write it as NAME='VALUE' in .env, or with $$ in the Compose file",
    )
}

/** BuildKit also takes `dockerfile` for `Dockerfile`. A file that cannot be looked at is left to the build. */
async function lacksDockerfile(path: string): Promise<boolean> {
  for (const spelling of [path, path.replace(/\/Dockerfile$/, '/dockerfile')])
    if (await isThere(spelling).catch(() => true)) return false
  return true
}

/** Compose would also search the folders above, and so deploy a project that the user did not mean. */
async function folderOf(files: readonly string[], cwd: string, env: NodeJS.ProcessEnv): Promise<string> {
  const first = files[0] ?? env.COMPOSE_FILE?.split(env.COMPOSE_PATH_SEPARATOR || delimiter)[0]
  if (first) return dirname(resolve(cwd, first))
  for (const name of USUAL_NAMES) if (await isThere(join(cwd, name))) return cwd
  throw new UserError(
    `${cwd} has none of ${USUAL_NAMES.join(', ')}`,
    'name the Compose file, or run this in its folder',
  )
}

async function findCompose(cwd: string, env: NodeJS.ProcessEnv): Promise<Compose> {
  let found = 'Docker Compose is missing'
  for (const [program, ...words] of COMMANDS) {
    const run = (args: string[], input?: string) => tryTool(program, [...words, ...args], { env, cwd, input })
    const answer = await run(['version', '--short']).catch(error => {
      if (!(error instanceof UserError)) throw error
    })
    if (answer?.status !== 0) continue
    // A build from source, such as conda-forge's, calls itself `dev`.
    const [, major, minor] = /^v?(\d+)\.(\d+)/.exec(answer.stdout.toString()) ?? []
    if (Number(major) < OLDEST.major || (Number(major) === OLDEST.major && Number(minor) < OLDEST.minor)) {
      found = `Docker Compose ${major}.${minor} is too old`
      continue
    }
    const config: Compose['config'] = async (flags, input) => {
      const { status, stdout, stderr } = await run([...flags, 'config', '--format', 'json'], input)
      const { warnings, errors } = messagesOf(stderr)
      if (status !== 0)
        throw new UserError(`Compose: ${errors.join(' ') || `it exited with status ${status}`}`)
      return {
        file: new Field(parse(stdout.toString()), '', new Report()),
        warnings: [...warnings, ...errors],
      }
    }
    const written = async (flags: string[]) =>
      `${(await run([...flags, 'config', '--no-interpolate'])).stdout}`
    return { words: [program, ...words], config, written }
  }
  throw new UserError(found, INSTALL)
}

function parse(output: string): unknown {
  // The parser's message would quote the output, which has secrets.
  const value = jsonIn(output)
  if (value === undefined) throw new UserError('Compose printed no JSON', INSTALL)
  return value
}

/** Without a terminal, Compose writes a warning as `time="…" level=warning msg="…"`, and may repeat it. */
function messagesOf(stderr: string): { warnings: string[]; errors: string[] } {
  const warnings = new Set<string>()
  const errors: string[] = []
  for (const line of stderr.split('\n').map(each => printable(each).trim())) {
    const [, level, quoted, bare] = /^time="[^"]*" level=(\w+) msg=(?:"(.*)"|(.*))/.exec(line) ?? []
    const text = quoted?.replace(/\\(["\\])/g, '$1') ?? bare ?? line
    if (level === 'warning') warnings.add(text.trim())
    else if (text !== '') errors.push(text)
  }
  return { warnings: [...warnings], errors }
}

/** A variable may stand in `.env`, which only Compose reads: it gets a file with one service that asks for them. */
async function valuesOf(names: string[], compose: Compose, flags: string[]): Promise<Record<string, string>> {
  if (names.length === 0) return {}
  const environment = Object.fromEntries(names.map(name => [name, null]))
  const { file } = await compose.config(
    ['-f', '-', ...flags],
    JSON.stringify({ services: { ask: { image: 'ask', environment } } }),
  )
  return Object.fromEntries(file.get('services').get('ask').get('environment').pairs())
}
