// `node server.ts ours|theirs` serves on a free port, and prints it. Both servers do the least that etcd's keys API
// would: they read the form, and answer with a node and three headers that change. So what differs is HTTP.

import { createServer as createNodeServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { headerBlock } from '#lib/http/header.ts'
import { createServer } from '#lib/http/host/server.ts'

/** As ../etcd/load.lua sends it. */
const VALUE = 'x'.repeat(256)
const FORM_BYTES = `value=${VALUE}`.length
const BODY = `{"action":"get","node":{"key":"/foo","value":"${VALUE}","modifiedIndex":4,"createdIndex":4}}\n`
const CLUSTER_ID = 'cdf818194e3a8c32'

let index = 0
if (process.argv[2] === 'ours') await serveOurs()
else serveNode()

async function serveOurs(): Promise<void> {
  const fixed = headerBlock([
    ['Content-Type', 'application/json'],
    ['X-Etcd-Cluster-Id', CLUSTER_ID],
  ])
  const server = createServer({
    onRequest(request, response) {
      if (request.method === 'PUT') checkForm(request.header('content-type'), request.bodyLatin1())
      index++
      response.end(
        200,
        `${fixed}X-Etcd-Index: ${index}\r\nX-Raft-Index: ${index}\r\nX-Raft-Term: 2\r\n`,
        BODY,
      )
    },
  })
  const address = await server.listen({ host: '127.0.0.1', port: 0 })
  if ('port' in address) process.stdout.write(`${address.port}\n`)
}

function serveNode(): void {
  const server = createNodeServer((request, response) => {
    const answer = (): void => {
      index++
      response.writeHead(200, {
        'Content-Type': 'application/json',
        'X-Etcd-Cluster-Id': CLUSTER_ID,
        'X-Etcd-Index': index,
        'X-Raft-Index': index,
        'X-Raft-Term': 2,
        'Content-Length': BODY.length,
      })
      response.end(BODY)
    }
    if (request.method !== 'PUT') return answer()
    let body = ''
    request.setEncoding('latin1')
    request.on('data', piece => (body += piece))
    request.on('end', () => {
      checkForm(request.headers['content-type'], body)
      answer()
    })
  })
  server.listen(0, '127.0.0.1', () => process.stdout.write(`${(server.address() as AddressInfo).port}\n`))
}

function checkForm(type: string | undefined, body: string): void {
  if (type === undefined || body.length !== FORM_BYTES) throw new Error('the PUT lacks its form')
}
