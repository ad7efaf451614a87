import { execFile } from 'node:child_process'
import { globSync } from 'node:fs'
import { readFile, symlink, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { ROOT } from '../../tidy/sources.ts'

const TSC = join(ROOT, 'node_modules/typescript/bin/tsc')
const PRODUCT = ['build', 'daemons', 'update-engine']
const EXPORTED = /^export declare (?:abstract )?(function|class|const) (\w+)/gm

/** Each check is one assignment. Arguments are compared as tuples, since tsc is lenient with those of methods. */
const PRELUDE = `
type Args<F> = F extends (...args: infer A) => unknown ? A : F extends abstract new (...args: infer A) => unknown ? A : []
type Takes<F> = [...Args<F>, ...unknown[]]
type Fields<F> = F extends (...args: any) => infer R ? (Awaited<R> extends object ? keyof Awaited<R> : never) : never
type Keys<V> = V extends readonly unknown[] ? never : V extends object ? keyof V : never
type Calls<T> = { [K in keyof T]: Args<T[K]> }
type Answers<T, Then> = { [K in keyof Then]: K extends keyof T ? Takes<T[K]> : never }
declare function given<T>(): T;
`

/** `declare` writes the declarations of the product in `sources` to the new folder `out`. */
export async function declare(sources: string, out: string): Promise<void> {
  const emit = { noEmit: false, noCheck: true, declaration: true, emitDeclarationOnly: true }
  const errors = await tsc(
    `${out}.json`,
    { ...emit, rootDir: sources, outDir: out },
    { include: PRODUCT.map(top => join(sources, top)), exclude: [join(sources, '**/*.test.ts')] },
  )
  if (errors !== '') throw new Error(errors)
  const manifest = { type: 'module', imports: { '#lib/*.ts': './daemons/lib/*.d.ts' } }
  await writeFile(join(out, 'package.json'), JSON.stringify(manifest))
  await symlink(join(ROOT, 'node_modules'), join(out, 'node_modules'))
}

/**
 * `breaks` lists the uses of the declarations in `then` that those in `now` refuse, as `path name: reason`. It rewrites
 * `then`.
 *
 * @param handles `path Name` of types that only the product makes. Like classes, they may gain members.
 */
export async function breaks(then: string, now: string, handles: readonly string[] = []): Promise<string[]> {
  const lines = PRELUDE.split('\n').map(code => ({ code, subject: 'the prelude' }))
  for (const file of globSync(`{${PRODUCT}}/**/*.d.ts`, { cwd: then }).sort()) {
    const path = file.replace(/\.d\.ts$/, '.ts')
    let text = await readFile(join(then, file), 'utf8')
    const kinds = new Map([...text.matchAll(EXPORTED)].map(([, kind, name]) => [name!, kind!]))
    for (const handle of handles)
      if (handle.startsWith(`${path} `)) kinds.set(handle.split(' ')[1]!, 'interface')
    for (const [name, kind] of kinds) {
      const [old, current] = [then, now].map(top => `import('${join(top, path)}').${name}`)
      for (const code of checksOf(kind, old!, current!)) lines.push({ code, subject: `${path} ${name}` })
      if (kind === 'function' || kind === 'const') continue
      // An old caller gets its instances from today's code, so the old name means today's type.
      text = text.replace(new RegExp(`^(export [a-z ]*(?:class|interface|type) ${name})\\b`, 'm'), '$1_then')
      text += `\nimport { ${name} } from '${join(now, path)}'\nexport { ${name} }\n`
    }
    await writeFile(join(then, file), text)
  }
  await writeFile(join(then, 'uses.ts'), lines.map(({ code }) => code).join('\n'))
  const errors = await tsc(
    join(then, 'uses.json'),
    { noUnusedLocals: false },
    { include: ['uses.ts'], exclude: [] },
  )
  return errors
    .split(/\n(?! )/)
    .filter(error => error !== '')
    .map(error => {
      const subject = lines[Number(/uses\.ts\((\d+)/.exec(error)?.[1]) - 1]?.subject ?? 'tsc'
      return `${subject}: ${error
        .split('\n')
        .at(-1)!
        .replace(/^.*error TS\d+:|import\(".*?"[^)]*\)\./g, '')
        .trim()}`
    })
}

function checksOf(kind: string, old: string, current: string): string[] {
  const fits = (from: string, to: string): string => `{ const _: ${to} = given<${from}>() }`
  const call = (from: string): string => fits(`Args<typeof ${from}>`, `Takes<typeof ${current}>`)
  const members = (from: string, to: string): string => fits(`Calls<${from}>`, `Answers<${to}, ${from}>`)
  if (kind === 'function') return [call(old), fits(`Fields<typeof ${old}>`, `Fields<typeof ${current}>`)]
  // A constant's value may be tuned, but it keeps its keys, and its arguments if it is a function.
  if (kind === 'const') return [call(old), fits(`Keys<typeof ${old}>`, `Keys<typeof ${current}>`)]
  if (kind === 'interface') return [members(`${old}_then`, current)]
  return [
    call(`${old}_then`),
    members(`typeof ${old}_then`, `typeof ${current}`),
    members(`(typeof ${old}_then)['prototype']`, `(typeof ${current})['prototype']`),
  ]
}

/** `tsc` writes a project file, and returns the compiler's errors for it. */
async function tsc(project: string, options: object, files: object): Promise<string> {
  const compilerOptions = {
    lib: ['es2025', 'es2026.collection', 'dom'],
    typeRoots: [join(ROOT, 'node_modules/@types')],
    ...options,
  }
  await writeFile(
    project,
    JSON.stringify({ extends: join(ROOT, 'tsconfig.json'), compilerOptions, ...files }),
  )
  return await new Promise((done, fail) =>
    execFile(
      process.execPath,
      [TSC, '-p', project, '--pretty', 'false'],
      { maxBuffer: 1 << 26 },
      (error, out) => (error !== null && out === '' ? fail(error) : done(out)),
    ),
  )
}
