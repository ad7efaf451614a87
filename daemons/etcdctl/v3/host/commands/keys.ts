import { buffer } from 'node:stream/consumers'
import { KV } from '#lib/etcd/v3/generated/kv_pb.js'
import { bytesOf } from '#lib/etcd/v3/keys.ts'
import { boolFlag } from '../../../command.ts'
import { badArguments, EXIT, fail } from '../../exit.ts'
import { DEL_FLAGS, delRequest, GET_FLAGS, getRequest, PUT_FLAGS, putRequest } from '../../requests.ts'
import { linesOf, parseInteger } from '../../text.ts'
import { parseCompare, parseOperation } from '../../txn.ts'
import { delView, getView, putView, txnView } from '../../views/keys.ts'
import type { Call, Command } from '../call.ts'

export const GET_COMMAND: Command = {
  name: 'get',
  usage: 'show a key, or a range of keys',
  operands: '<key> [range_end]',
  flags: GET_FLAGS,
  run: get,
}

export const KEY_COMMANDS: readonly Command[] = [
  {
    name: 'put',
    usage: 'set the value of a key',
    operands: '<key> [value]',
    description: [
      'Without a value, it is read from standard input.',
      "Put '--' before a value that begins with '-'.",
    ],
    flags: PUT_FLAGS,
    run: put,
  },
  GET_COMMAND,
  {
    name: 'del',
    usage: 'delete a key, or a range of keys',
    operands: '<key> [range_end]',
    flags: DEL_FLAGS,
    run: async call =>
      await call.show(
        delView(await call.ask(KV.method.deleteRange, delRequest(call.words.map(bytesOf), call.flags))),
      ),
  },
  {
    name: 'txn',
    usage: 'run a transaction from standard input',
    description: [
      'The input has three parts, each ended by an empty line: the comparisons, the',
      'operations if all of them hold, and the operations otherwise.',
      '',
      "$ printf '%s\\n' 'mod(\"k\") = \"0\"' '' 'put k new' '' 'get k' '' | etcdctl txn",
      '',
      'Comparisons take create, mod, version, value or lease, and =, !=, < or >.',
      'Operations are put, get and del, with their flags.',
    ],
    flags: [boolFlag('interactive', 'prompt for each part', 'i')],
    run: txn,
  },
  {
    name: 'compaction',
    usage: 'discard the history before a revision',
    operands: '<revision>',
    flags: [boolFlag('physical', 'wait until the old revisions are removed')],
    run: compact,
  },
]

async function put(call: Call): Promise<void> {
  const words = call.words.map(bytesOf)
  if (words.length > 2) call.warn('the words after the value are ignored; quote a value that has blanks')
  if (words.length === 1 && !call.flags.on('ignore-value')) {
    const input = await buffer(call.io.input())
    if (input.length > 0) words.push(input)
  }
  await call.show(putView(await call.ask(KV.method.put, putRequest(words, call.flags))))
}

async function get(call: Call): Promise<void> {
  const { flags, style, words } = call
  const request = getRequest(words.map(bytesOf), flags)
  const isValueOnly = flags.on('print-value-only')
  if (flags.on('count-only') && style.format !== 'fields')
    throw badArguments('--count-only is only for `--write-out=fields`')
  if (isValueOnly && style.format !== 'simple')
    throw badArguments('print-value-only is only for `--write-out=simple`')
  if (words.length > 2) call.warn('the words after the end of the range are ignored')
  await call.show(getView(await call.ask(KV.method.range, request)), { ...style, isValueOnly })
}

async function txn(call: Call): Promise<void> {
  call.operands('txn command does not accept argument', 0)
  // A password is asked for before the transaction is read from the same input.
  await call.options()
  const lines = linesOf(call.io.input())
  const readPart = async <T>(prompt: string, parse: (line: string) => T): Promise<T[]> => {
    if (call.flags.on('interactive')) await call.say(prompt)
    const part: T[] = []
    for (;;) {
      const { done, value } = await lines.next()
      // Input that was cut off must not run as a smaller transaction.
      if (done) throw fail(EXIT.invalidInput, 'EOF')
      if (value === '') return part
      part.push(parse(value))
    }
  }
  try {
    const compare = await readPart('compares:', parseCompare)
    const success = await readPart('success requests (get, put, del):', parseOperation)
    const failure = await readPart('failure requests (get, put, del):', parseOperation)
    await call.show(txnView(await call.ask(KV.method.txn, { compare, success, failure })))
  } finally {
    await lines.return(undefined)
  }
}

async function compact(call: Call): Promise<void> {
  const revision = parseInteger(call.operands('compaction command needs 1 argument', 1)[0]!, 10)
  await call.ask(KV.method.compact, { revision, physical: call.flags.on('physical') })
  await call.say(`compacted revision ${revision}`)
}
