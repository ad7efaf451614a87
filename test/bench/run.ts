// `npm run bench` lists the benches.

const BENCHES: [name: string, measures: string, takes: string][] = [
  ['backup', 'a backup beside plain restic, its pause, and memory without backups', '40 minutes'],
  ['deploy', 'deploys and the replacement of a dead replica, beside Docker Swarm', '1 to 4 hours'],
  ['etcd', 'our etcd beside the original: requests, watchers, memory, failover', '20 minutes'],
  ['fleet', '3, 100 and 1,000 machines with 10,000 units: placing, requests, memory', '8 minutes'],
  ['follow', "pgbench while PostgreSQL's log is followed and while not, and an idle database", '6 minutes'],
  ['http', 'our HTTP server beside node:http', '80 seconds'],
  ['image', 'build time, sizes, boot time and idle memory of the image and its variants', '25 minutes'],
  ['ingress', "requests through an app's route, beside HAProxy with a fixed server", '15 minutes'],
  ['jobs', 'what 50 timed jobs that are not due cost an idle machine', '12 minutes'],
  ['mesh', 'throughput between containers beside bare WireGuard, and idle memory', '20 minutes'],
  ['proxy', "a route of the image's HAProxy on this host, with its limits and without", '4 minutes'],
  ['start', 'the first npm start, and the memory of a member, idle and with containers', '15 minutes'],
  ['update', 'bytes and memory of updates, beside casync', '12 minutes'],
  ['update-server', 'the update server with 10,000 machines: checks a second, lists, memory', '1 minute'],
  ['apps', 'the plan of a deploy for 10 and for 100 services', '20 seconds'],
  ['user-data', 'reading user-data: cost by size, peak memory of the worst shapes', '3 minutes'],
  ['verbs', 'the processor time of daily commands on this computer', '2 minutes'],
]

console.log('Each bench prints its tables and goals. Its --help or docs/measurements.md has its method.\n')
for (const [name, measures, takes] of BENCHES)
  console.log(`  npm run bench:${name.padEnd(14)} ${measures} (about ${takes})`)
