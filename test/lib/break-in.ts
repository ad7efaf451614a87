// docs/break-in.md as tests run it: its examples word for word, on a SeaweedFS of the test's own, and what an intruder
// does there with the cluster's kit.

import { mkdir, mkdtemp, readFile, writeFile } from 'node:fs/promises'
import { delimiter, dirname, join } from 'node:path'
import type { Kit } from '#lib/apps/backup/offsite.ts'
import { runTool, tryTool } from '#lib/host/run.ts'
import { HOST_FROM_GUEST } from '../../build/vm/cluster/host/discovery.ts'
import { freePort } from '../bench/etcd/host/stage.ts'
import { until } from '../fleet/lib/live.ts'
import { SERVICES } from '../vm/servers/lib/addresses.ts'
import { fromConda, OffsiteServer, resticTools, S3_KEYS } from './offsite.ts'
import { testCertificate } from './tls/certificates.ts'

const PAGE = join(import.meta.dirname, '../../docs/break-in.md')
const PACKAGES = { weed: 'seaweedfs=4.18', rclone: 'rclone=1.73.3', mc: 'minio-client=2025.08.13.08.35.41' }
const LOGIN_MS_MAX = 60_000
/** The user's own settings must not lead a test to other storage. */
const FOREIGN = /^(AWS|RCLONE|RESTIC|MC|WEED)_|_proxy$/i

export const CERTIFICATE = testCertificate('storage', { hosts: ['127.0.0.1', HOST_FROM_GUEST, SERVICES] })

export type Login = typeof S3_KEYS
type Programs = Record<keyof typeof PACKAGES, string>

/** `example` returns the one example of the page that begins so. */
export async function example(beginning: string): Promise<string> {
  const blocks = (await readFile(PAGE, 'utf8')).match(/(?<=\n\n)(?: {4}.*\n)+/g) ?? []
  const found = blocks.filter(block => block.trimStart().startsWith(beginning))
  if (found.length !== 1) throw new Error(`${PAGE} has ${found.length} examples that begin with ${beginning}`)
  return found[0]!
}

/** `findPrograms` returns undefined on a host that cannot fetch them. */
export async function findPrograms(): Promise<Programs | undefined> {
  const found: Record<string, string | undefined> = {}
  for (const [name, wanted] of Object.entries(PACKAGES)) found[name] = await fromConda(wanted, name)
  return Object.values(found).includes(undefined) ? undefined : (found as Programs)
}

/** `Desk` is a shell with restic, rclone and mc. Both call the server at `port` `store`. */
export class Desk {
  readonly folder: string
  readonly port: number
  readonly programs: Programs
  /** Each script gets these too. */
  readonly variables: NodeJS.ProcessEnv = {}
  scheme = 'http'

  constructor(programs: Programs, folder: string, port: number) {
    this.programs = programs
    this.folder = folder
    this.port = port
  }

  /** Returns the status and all output. The server's owner types, unless `login` says otherwise. */
  async run(script: string, env: NodeJS.ProcessEnv = {}, login: Login = S3_KEYS): Promise<string> {
    const { AWS_ACCESS_KEY_ID: id, AWS_SECRET_ACCESS_KEY: secret } = login
    const folders = [(await resticTools()).programs, ...Object.values(this.programs).map(dirname)]
    const { status, stdout, stderr } = await tryTool('bash', ['-ec', script], {
      cwd: this.folder,
      env: {
        ...Object.fromEntries(Object.entries(process.env).filter(([name]) => !FOREIGN.test(name))),
        PATH: [...folders, process.env.PATH].join(delimiter),
        MC_CONFIG_DIR: `${this.folder}/.mc`,
        RESTIC_CACHE_DIR: `${this.folder}/.restic`,
        MC_HOST_store: `${this.scheme}://${id}:${secret}@127.0.0.1:${this.port}`,
        RCLONE_CONFIG: '',
        RCLONE_CONFIG_STORE_TYPE: 's3',
        RCLONE_CONFIG_STORE_PROVIDER: 'Other',
        RCLONE_CONFIG_STORE_ENDPOINT: `${this.scheme}://127.0.0.1:${this.port}`,
        RCLONE_CONFIG_STORE_ACCESS_KEY_ID: id,
        RCLONE_CONFIG_STORE_SECRET_ACCESS_KEY: secret,
        ...this.variables,
        ...env,
      },
    })
    return `${status} ${stderr && `${stderr}\n`}${stdout}`
  }

  /** Returns the output of a script that must succeed. */
  async said(script: string, env?: NodeJS.ProcessEnv, login?: Login): Promise<string> {
    const output = await this.run(script, env, login)
    if (!output.startsWith('0 ')) throw new Error(`${script}\nended with status ${output}`)
    return output.slice(2)
  }

  /** Runs restic with a kit on one repository. The test reaches each place on the loopback. */
  restic({ password, offsite }: Kit, repository: string, script: string): Promise<string> {
    const url = offsite!.url.replace(/(?<=\/\/)[\d.]+/, '127.0.0.1')
    const env = {
      ...offsite!.variables,
      RESTIC_PASSWORD: password,
      RESTIC_REPOSITORY: `${url}/${repository}`,
    }
    return this.run(script, env)
  }

  /** Adds a backup that outranks all others and is dated `time`: the newest one after a script has changed its files. */
  async forge(kit: Kit, repository: string, time: string, change: string): Promise<string> {
    const script = `cd '${await mkdtemp(`${this.folder}/forged-`)}'
      restic -q restore --no-lock --tag whole latest --target . > /dev/null
      ${change}
      TZ=UTC restic -q backup --time '${time.slice(0, 19).replace('T', ' ')}' \
        --tag number=900,generation=0,revision=1,cause=timer,whole *`
    return await this.restic(kit, repository, script)
  }

  /** Makes a bucket as the page says, and writes its policy to `BUCKET.json`. */
  async makeBucket(bucket: string): Promise<void> {
    await this.said(await example('rclone mkdir'), { BUCKET: bucket })
    await this.said(`mc ilm rule add --noncurrent-expire-days 30 store/${bucket}`)
    await writeFile(`${this.folder}/${bucket}.json`, (await example('{')).replaceAll('BUCKET', bucket))
  }
}

/** `Seaweed` is an S3 server with versioning and policies. `S3_KEYS` is its owner. */
export class Seaweed {
  readonly desk: Desk
  readonly server: OffsiteServer
  readonly #shell: string

  private constructor(desk: Desk, server: OffsiteServer, shell: string) {
    this.desk = desk
    this.server = server
    this.#shell = shell
  }

  /** It listens on the loopback only, with `CERTIFICATE`, and reports to nobody. */
  static async start(programs: Programs, folder: string): Promise<Seaweed> {
    const ports = new Set<number>()
    while (ports.size < 8) ports.add(await freePort())
    const free = [...ports]
    const [s3, master, filer, volume] = [0, 2, 4, 6].map(at => free.slice(at, at + 2))
    const flags = [
      ...Object.entries({ s3, master, filer, volume }).map(
        ([name, pair]) => `-${name}.port=${pair![0]} -${name}.port.grpc=${pair![1]}`,
      ),
      '-s3 -s3.port.iceberg=0 -ip=127.0.0.1 -ip.bind=127.0.0.1 -master.telemetry=false',
      '-s3.cert.file=/tmp/cert.pem -s3.key.file=/tmp/key.pem',
      '-dir=/tmp -master.volumeSizeLimitMB=64 -volume.max=200 -volume.minFreeSpace=0',
    ]
    // It leaves sockets in /tmp, so it gets its own.
    const script = `cd "$0" && mount --bind "$1" /tmp && exec ./weed server ${flags.join(' ')}`
    const words = [
      'unshare',
      '--map-root-user',
      '--mount',
      'sh',
      '-c',
      script,
      dirname(programs.weed),
      `${folder}/data`,
    ]
    await mkdir(`${folder}/data`, { recursive: true })
    for (const [name, text] of Object.entries(CERTIFICATE))
      await writeFile(`${folder}/data/${name}.pem`, text)
    const server = await new OffsiteServer(s3![0]!, `${folder}/data`, words).start()
    const shell = `weed shell -master=127.0.0.1:${master!.join('.')} -filer=127.0.0.1:${filer!.join('.')}`
    const seaweed = new Seaweed(new Desk(programs, folder, server.port), server, shell)
    const ca = `${folder}/data/ca.pem`
    Object.assign(seaweed.desk.variables, { SSL_CERT_FILE: ca, RESTIC_CACERT: ca })
    seaweed.desk.scheme = 'https'
    await seaweed.#order(`s3.configure -user owner ${keyFlags(S3_KEYS)} -actions Admin -apply`)
    await until(async () => (await seaweed.desk.run('mc ls store')).startsWith('0 '), LOGIN_MS_MAX)
    return seaweed
  }

  /** Makes a bucket, and a login with the page's policy, or with what `change` makes of it. */
  async protect(bucket: string, change = (policy: string) => policy): Promise<Login> {
    const login = { AWS_ACCESS_KEY_ID: `${bucket}-login`, AWS_SECRET_ACCESS_KEY: `secret-of-${bucket}` }
    const file = `${this.desk.folder}/${bucket}.json`
    await this.desk.makeBucket(bucket)
    await writeFile(file, change(await readFile(file, 'utf8')))
    await this.#order(
      `s3.policy -put -name ${bucket} -file ${file}`,
      `s3.configure -user ${bucket} ${keyFlags(login)} -policies ${bucket} -apply`,
    )
    await until(
      async () => (await this.desk.run(`mc ls store/${bucket}`, {}, login)).startsWith('0 '),
      LOGIN_MS_MAX,
    )
    return login
  }

  /** Tries each way to destroy a bucket's content with its login, and returns what the login still sees there. */
  async wipe(bucket: string, login: Login): Promise<string> {
    const attempts = [
      `mc version suspend store/${bucket}`,
      `mc ilm rule rm --all --force store/${bucket}`,
      `mc anonymous set public store/${bucket}`,
      `mc rm --recursive --force --versions store/${bucket}`,
      `rclone delete --retries 1 store:${bucket}`,
      `rclone backend cleanup-hidden --retries 1 store:${bucket}`,
      `mc rb --force store/${bucket}`,
    ]
    for (const attempt of attempts) await this.desk.run(attempt, {}, login)
    return await this.desk.said(`rclone lsf --recursive --files-only store:${bucket}`, {}, login)
  }

  async #order(...lines: string[]): Promise<void> {
    await this.desk.said(`${this.#shell} <<'END'\n${lines.join('\n')}\nEND`)
  }
}

function keyFlags(login: Login): string {
  return `-access_key ${login.AWS_ACCESS_KEY_ID} -secret_key ${login.AWS_SECRET_ACCESS_KEY}`
}

/** `nextSecond` returns a time, as the page writes one, that is after all that has happened and before all that follows. */
export async function nextSecond(): Promise<string> {
  const at = Math.ceil(Date.now() / 1000 + 1) * 1000
  await runTool('sleep', [`${(at + 1000 - Date.now()) / 1000}`])
  return new Date(at).toISOString().replace('.000', '')
}

/** This `change` of `Desk.forge` plants a unit in a backup of the cluster's keys. */
export const PLANT_UNIT = `jq '.units += [{name: "forged.service", desiredState: "launched",
  options: [{section: "Service", name: "ExecStart", value: "/usr/bin/touch /var/forged"}]}]' orlop-point.json > new
  mv new orlop-point.json`
