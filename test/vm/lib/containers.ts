// A pair of containers with a volume, limits and a user, which is what runc has to set up.

import type { Test } from 'tap'
import type { Machine } from '../../../build/vm/machine/host/machine.ts'
import { asRoot, once } from './shell.ts'

export interface Pair {
  name: string
  port: number
  /** That of its server. */
  id: string
}

/** `runcOf` returns such as `1.3.6`. */
export function runcOf(machine: Machine): Promise<string> {
  return asRoot(machine, `runc --version | sed -n 's/^runc version \\([0-9.]*\\).*/\\1/p'`)
}

/** `createPair` starts a server that counts its starts in a volume, and creates a stopped container that prints them. */
export async function createPair(machine: Machine, name: string, port: number): Promise<Pair> {
  const script = `docker volume create ${name} > /dev/null
    docker run -q --rm -v ${name}:/data busybox chown 1000 /data
    docker create -q --name ${name}-stopped -t -v ${name}:/data:ro busybox cat /data/starts > /dev/null
    docker run -q -d --name ${name} --restart=always --stop-timeout 1 -p ${port}:8000 -v ${name}:/data \\
      --user 1000 --read-only --tmpfs /tmp --init --memory 32m --pids-limit 50 --cpu-shares 512 \\
      busybox sh -c 'printf x >> /data/starts; exec httpd -f -p 8000 -h /data'`
  return { name, port, id: await asRoot(machine, script) }
}

/** `checkPair` expects the same containers, running for the given time, with their data and their confinement. */
export async function checkPair(
  t: Test,
  machine: Machine,
  { name, port, id }: Pair,
  count: number,
): Promise<void> {
  const run = (script: string) => asRoot(machine, script)
  const files = 'memory.max pids.max /proc/1/attr/current'
  const seen = {
    served: await run(once(`curl -fsS -m 5 http://127.0.0.1:${port}/starts`)),
    id: await run(`docker inspect -f '{{.Id}}' ${name}`),
    inside: await run(`docker exec ${name} sh -c 'id -u; cd /sys/fs/cgroup; cat ${files}'`),
    stopped: await run(`docker start -a ${name}-stopped`),
  }
  const starts = 'x'.repeat(count)
  const inside = '1000\n33554432\n50\ndocker-default (enforce)'
  t.strictSame(seen, { served: starts, id, inside, stopped: starts }, `the pair "${name}" at start ${count}`)
  t.comment(
    `512 CPU shares are a weight of ${await run(`docker exec ${name} cat /sys/fs/cgroup/cpu.weight`)}`,
  )
}
