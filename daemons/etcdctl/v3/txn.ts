// The lines of a transaction. They have one character for each byte, since quotes may hold any bytes.

import type { MessageInitShape } from '@bufbuild/protobuf'
import { FlagError } from '#lib/cli/flags.ts'
import { parseGnuFlags } from '#lib/cli/gnu-flags.ts'
import {
  type CompareSchema,
  type RequestOpSchema,
  Compare_CompareResult as Result,
  Compare_CompareTarget as Target,
} from '#lib/etcd/v3/generated/kv_pb.js'
import type { Failure } from '../exit.ts'
import { EXIT, fail } from './exit.ts'
import { DEL_FLAGS, delRequest, GET_FLAGS, getRequest, PUT_FLAGS, putRequest } from './requests.ts'
import { fromLatin1, parseInteger, quoteBytes, splitLine, unquote } from './text.ts'

const QUOTED = '("(?:[^"\\\\]|\\\\.)*"|`[^`]*`)'
/** `("KEY") OP "VALUE"`, as far as it can be read. */
const COMPARISON = new RegExp(`^(?:[ \\t]*${QUOTED}(?:\\)[ \\t]+([^ \\t]+)(?:[ \\t]+${QUOTED}(.*))?)?)?`, 's')

const RESULTS = new Map([
  ['=', Result.EQUAL],
  ['!=', Result.NOT_EQUAL],
  ['<', Result.LESS],
  ['>', Result.GREATER],
])

/** `parseCompare` reads a line such as `mod("key") > "0"`. @throws Failure */
export function parseCompare(line: string): MessageInitShape<typeof CompareSchema> {
  const open = line.indexOf('(')
  if (open < 0) throw invalid(`malformed comparison: ${line}`)
  const name = line.slice(0, open)
  const [, key = '""', op = '', value, more = ''] = COMPARISON.exec(line.slice(open + 1))!
  try {
    if (value === undefined || more !== '') {
      const got = `${name}(${quoteBytes(fromLatin1(unquote(key)))}) ${op} ${value ?? '""'}`
      throw invalid(`malformed comparison: ${line}; got ${got}`)
    }
    const target = targetOf(name, unquote(value))
    if (target === undefined) throw invalid(`malformed comparison: ${line} (unknown target ${name})`)
    const result = RESULTS.get(op)
    if (result === undefined) throw invalid(`malformed comparison: ${line} (use =, !=, < or >)`)
    return { key: fromLatin1(unquote(key)), result, ...target }
  } catch (error) {
    throw error instanceof SyntaxError ? invalid(`invalid txn compare request: ${line}`) : error
  }
}

function targetOf(name: string, value: string) {
  const number = <const Case>(target: Target, field: Case, base: 10 | 16 = 10) => ({
    target,
    targetUnion: { case: field, value: parseInteger(value, base) },
  })
  switch (name) {
    case 'ver':
    case 'version':
      return number(Target.VERSION, 'version')
    case 'c':
    case 'create':
      return number(Target.CREATE, 'createRevision')
    case 'm':
    case 'mod':
      return number(Target.MOD, 'modRevision')
    case 'lease':
      return number(Target.LEASE, 'lease', 16)
    case 'val':
    case 'value':
      return { target: Target.VALUE, targetUnion: { case: 'value' as const, value: fromLatin1(value) } }
    default:
      return undefined
  }
}

/** `parseOperation` reads a line of put, get or del. @throws Failure */
export function parseOperation(line: string): MessageInitShape<typeof RequestOpSchema> {
  try {
    const [name, ...rest] = splitLine(line)
    if (rest.length === 0) throw invalid(`invalid txn compare request: ${line}`)
    const specs = name === 'put' ? PUT_FLAGS : name === 'get' ? GET_FLAGS : DEL_FLAGS
    const { flags, words } = parseGnuFlags(specs, rest)
    const operands = words.map(fromLatin1)
    if (name === 'put') return { request: { case: 'requestPut', value: putRequest(operands, flags) } }
    if (name === 'get') return { request: { case: 'requestRange', value: getRequest(operands, flags) } }
    if (name === 'del') return { request: { case: 'requestDeleteRange', value: delRequest(operands, flags) } }
  } catch (error) {
    if (!(error instanceof FlagError || error instanceof SyntaxError)) throw error
    throw invalid(`invalid txn request: ${line} (${error.message})`)
  }
  throw invalid(`invalid txn request: ${line}`)
}

function invalid(latin1: string): Failure {
  return fail(EXIT.invalidInput, fromLatin1(latin1).toString())
}
