import { posix } from 'node:path'
import { modeOfDecimal, permissionBits } from '../plan/mode.ts'
import { whyImage } from '../plan/places.ts'
import type { FileStep } from '../plan/plan.ts'
import { shown } from '../source/shown.ts'
import { decodeWithin } from './decode.ts'
import type { Findings } from './findings.ts'
import { Unpacker } from './unpack.ts'
import type { View } from './view.ts'

const FILE_MODE = 0o644

/** The steps of `write_files`, in its order. A path twice is an error, unless the second appends to the first. */
export function compileFiles(files: readonly View[], findings: Findings): FileStep[] {
  const steps = new Map<string, FileStep>()
  const unpacker = new Unpacker()
  for (const file of files) {
    const step = compileFile(file, unpacker, findings)
    if (step === undefined) continue
    const before = steps.get(step.path)
    if (before === undefined) steps.set(step.path, step)
    else if (step.content === undefined) appendTo(before, step)
    else
      findings.error(file.at('path'), `${shown(step.path)} is already written in line ${before.origin.line}`)
  }
  return [...steps.values()]
}

function appendTo(file: FileStep, { append, mode, user, group }: FileStep): void {
  file.append.push(...append)
  if (mode !== undefined) file.mode = mode
  if (user !== undefined) file.user = user
  if (group !== undefined) file.group = group
}

function compileFile(file: View, unpacker: Unpacker, findings: Findings): FileStep | undefined {
  const path = pathOf(file, findings)
  const encoding = file.word('encoding') ?? ''
  const bytes = decodeWithin(file.text('content') ?? '', encoding, unpacker, file.scalar('content')?.isBinary)
  if (bytes === 'too large') findings.error(file.at('content'), unpacker.tooLarge)
  if (bytes === 'invalid')
    findings.error(file.at('content'), `content cannot be decoded as "${shown(encoding)}"`)
  if (path === undefined || typeof bytes === 'string') return undefined
  const [user = '', group = ''] = (file.line('owner') ?? '').split(':')
  const content = { kind: 'inline', bytes } as const
  const appends = file.flag('append') === true
  return {
    kind: 'file',
    path,
    ...(appends ? { append: [content] } : { content, append: [] }),
    ...(appends && !file.has('permissions') ? {} : { mode: modeOf(file, findings) }),
    user: user || undefined,
    group: group || undefined,
    overwrite: true,
    origin: file.at('path'),
  }
}

/** `pathOf` returns a file's normalized path, or undefined if it has no valid one. */
function pathOf(file: View, findings: Findings): string | undefined {
  const path = file.line('path')
  const at = file.at('path')
  if (path === undefined || !path.startsWith('/')) {
    findings.error(
      at,
      `a file needs a path that begins with /${path === undefined ? '' : `, not ${shown(path)}`}`,
    )
    return undefined
  }
  const clean = posix.normalize(path)
  if (clean.endsWith('/')) findings.error(at, `${shown(path)} is a directory: a file needs a name`)
  const image = whyImage(clean)
  if (image !== undefined) findings.error(at, image)
  return clean
}

/** `modeOf` returns a file's mode. An invalid one was already reported, which stops the plan. */
function modeOf(file: View, findings: Findings): number {
  const permissions = file.line('permissions')
  if (permissions === undefined) return FILE_MODE
  const meant = modeOfDecimal(permissions)
  if (meant !== undefined)
    findings.warning(
      file.at('permissions'),
      `permissions ${permissions} is read as the decimal form of ${meant}: write "${meant}"`,
    )
  return permissionBits(permissions) ?? FILE_MODE
}
