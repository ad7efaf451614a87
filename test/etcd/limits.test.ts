// A member reserves for itself some of the resources that clients could exhaust.

import { once } from 'node:events'
import { connect, type Socket } from 'node:net'
import t from 'tap'
import { ownFolder, Place, Program, until } from './lib/program.ts'

const FILES_MAX = 256
const IDLE = 400

t.test('clients that keep connections and ask nothing', async t => {
  const place = new Place('n1', await ownFolder(t))
  const flags = [...place.flags, '--snapshot-count', '20']
  const limited = ['sh', '-c', `ulimit -n ${FILES_MAX}; exec "$@"`, 'sh']
  const server = new Program(t, 'daemons/etcd/main.ts', flags, {}, limited)
  await server.says('published')
  await server.says(/only \d+ clients can be connected at once/)
  const sockets: Socket[] = []
  t.teardown(() => sockets.forEach(socket => void socket.destroy()))
  for (const port of [2379, 2380])
    for (let count = 0; count < IDLE; count++) {
      const socket = connect(port, place.address).on('error', () => {})
      sockets.push(socket)
      await once(socket, 'connect')
    }
  await server.says(/connections are open, which is the limit: .*ulimit -n, is 256/)
  const { body } = await place.ask('GET', '/metrics')
  const open = Number(/^process_open_fds (\d+)$/m.exec(body)?.[1])
  t.ok(open > FILES_MAX / 2 && open < FILES_MAX, `${open} files are open`)
  for (let count = 0; count < 60; count++) t.equal(await place.set('/a', `${count}`), count === 0 ? 201 : 200)
  await until('a snapshot', async () => {
    const { body } = await place.ask('GET', '/metrics')
    return /^etcd_snap_db_save_total_duration_seconds_count [1-9]/m.test(body) || undefined
  })
  t.equal(server.status, undefined, 'it lives')
})
