import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises'
import { type AddressInfo, createServer } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { Tools } from '../../../build/tools/host/tools.ts'

/** `Nginx` holds Debian's nginx while it runs. */
export interface Nginx {
  url: string
  /** Ends it, and returns the status of each answer, followed by `gzip` if it was packed. */
  stop(): Promise<string[]>
}

/** `startNginx` serves a folder as the current user, with these directives for its one location. */
export async function startNginx(tools: Tools, root: string, directives: string): Promise<Nginx> {
  const folder = await mkdtemp(join(tmpdir(), 'orlop-nginx-'))
  const port = await freePort()
  const temporary = ['client_body', 'proxy', 'fastcgi', 'uwsgi', 'scgi'].map(
    name => `${name}_temp_path ${name};`,
  )
  // Without a master there is one process, which keeps its user also when that is root.
  const text = `daemon off; master_process off; user ${process.getuid!() === 0 ? 'root root' : 'nobody'};
    pid nginx.pid; error_log stderr notice; events {}
    http {
      ${temporary.join(' ')}
      log_format brief '$status $sent_http_content_encoding'; access_log access.log brief;
      types { application/json json; } default_type application/octet-stream;
      proxy_cache_path cache keys_zone=cache:1m;
      limit_req_zone $server_port zone=few:1m rate=2r/s;
      server { listen 127.0.0.1:${port}; root ${root}; location / { ${directives} } }
    }`
  await writeFile(join(folder, 'nginx.conf'), text)
  const { file, args, env } = tools.command('nginx', ['-p', `${folder}/`, '-c', 'nginx.conf', '-e', 'stderr'])
  const child = spawn(file, args, { env, stdio: ['ignore', 'ignore', 'pipe'] })
  const ended = once(child, 'close')
  await new Promise<void>((resolve, reject) => {
    let said = ''
    child.stderr.on('data', piece => {
      said += piece
      // It logs this after it has bound its port.
      if (said.includes('event method')) resolve()
    })
    ended.then(() => reject(new Error(`nginx has ended: ${said}`)), reject)
  })
  return {
    url: `http://127.0.0.1:${port}`,
    async stop() {
      child.kill()
      await ended
      const log = await readFile(join(folder, 'access.log'), 'utf8')
      await rm(folder, { recursive: true })
      return log.split('\n').flatMap(line => line.replace(/ -$/, '') || [])
    },
  }
}

async function freePort(): Promise<number> {
  const server = createServer().listen(0, '127.0.0.1')
  await once(server, 'listening')
  const { port } = server.address() as AddressInfo
  await once(server.close(), 'close')
  return port
}
