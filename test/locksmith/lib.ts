import { once } from 'node:events'
import { mkdir, writeFile } from 'node:fs/promises'
import { createServer, type Socket } from 'node:net'
import { join } from 'node:path'
import type { Test } from 'tap'
import { decodeMessage, encodeMessage, messageLength } from '#lib/dbus/codec.ts'
import { type DBusValue, type Message, MessageType } from '#lib/dbus/types.ts'
import { LocalMachine } from '../../daemons/locksmith/host/machine.ts'

/** `Answer` is the reply to a call: a signature and values, or the name of an error. */
export type Answer = readonly [signature: string, ...values: DBusValue[]] | string

/** A system bus with whatever services a test needs behind it. */
export class FakeBus {
  readonly env: NodeJS.ProcessEnv
  /** `heard` records calls and signals with their arguments. */
  readonly heard: string[] = []
  /** Answers by `Member` or, for properties, by `Interface.Name` without what all begin with. */
  readonly answers = new Map<string, Answer>()

  private constructor(path: string) {
    this.env = { DBUS_SYSTEM_BUS_ADDRESS: `unix:path=${path}` }
  }

  /** Listens until the test ends. */
  static async open(t: Test, folder: string): Promise<FakeBus> {
    const path = join(folder, 'bus')
    const bus = new FakeBus(path)
    const server = createServer(socket => bus.#greet(socket)).listen(path)
    await once(server, 'listening')
    t.teardown(() => server.close())
    return bus
  }

  #greet(socket: Socket): void {
    socket.on('error', () => undefined)
    socket.once('data', () => {
      socket.write('OK 0123\r\n')
      let bytes = Buffer.alloc(0)
      let hasBegun = false
      socket.on('data', (more: Buffer) => {
        bytes = Buffer.concat([bytes, more])
        if (!hasBegun) bytes = bytes.subarray('BEGIN\r\n'.length)
        hasBegun = true
        for (let length = messageLength(bytes); length !== undefined; length = messageLength(bytes)) {
          if (bytes.length < length) return
          this.#hear(decodeMessage(bytes.subarray(0, length)), socket)
          bytes = bytes.subarray(length)
        }
      })
    })
  }

  #hear({ type, serial, member = '', body, path, interface: owner }: Message, socket: Socket): void {
    const isProperty = member === 'Get'
    const name = isProperty ? body.map(word => String(word).split('.').at(-1)).join('.') : member
    if (member !== 'Hello' && !isProperty) this.heard.push(`${path} ${owner}.${member} ${describe(body)}`)
    if (type !== MessageType.call) return
    const found = this.answers.get(`${path} ${name}`) ?? this.answers.get(name) ?? ['s', ':1.1']
    const reply = { flags: 1, serial: 1, replySerial: serial }
    const send = (fields: Partial<Message>): void =>
      void socket.write(
        encodeMessage({ type: MessageType.reply, signature: '', body: [], ...reply, ...fields }),
      )
    if (typeof found === 'string') {
      send({ type: MessageType.error, errorName: found, signature: 's', body: ['no'] })
      return
    }
    const [signature, ...values] = found
    if (isProperty) send({ signature: 'v', body: [{ signature, value: values[0]! }] })
    else send({ signature, body: values })
  }
}

function describe(body: readonly DBusValue[]): string {
  return JSON.stringify(body, (_, value) => (typeof value === 'bigint' ? Number(value) : value))
}

/** A machine whose files are in a folder. */
export async function machineIn(folder: string, env: NodeJS.ProcessEnv, id = 'm1'): Promise<LocalMachine> {
  const place = (name: string): string => join(folder, name)
  await mkdir(place('run'), { recursive: true })
  await writeFile(place('machine-id'), `${id}\n`)
  await writeFile(place('boot-id'), 'first\n')
  return new LocalMachine(env, {
    need: place('run/need-reboot'),
    outcome: place('outcome.json'),
    holding: place('state/holding.json'),
    bootId: place('boot-id'),
    machineId: place('machine-id'),
  })
}
