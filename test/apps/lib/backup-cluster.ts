import { readdir, readFile, writeFile } from 'node:fs/promises'
import { dirname } from 'node:path'
import type { Test } from 'tap'
import type { BackupRow, BackupsBody } from '#lib/apps/backup/shapes.ts'
import { backupTroubles } from '#lib/apps/backup/troubles.ts'
import type { EtcdApi } from '#lib/etcd/api.ts'
import { until } from '../../fleet/lib/live.ts'
import { resticTools } from '../../lib/offsite.ts'
import { installBackup } from './backups.ts'
import { Laptop } from './client.ts'
import { AppCluster, type AppMachine } from './cluster.ts'

const WAIT_MS_MAX = 120_000

/** `BackupCluster` is an `AppCluster` with the extension backup, and a laptop. Its app is `shop`. */
export class BackupCluster {
  readonly cluster: AppCluster
  readonly laptop: Laptop
  readonly minuteMs: number

  private constructor(cluster: AppCluster, laptop: Laptop, minuteMs: number) {
    this.cluster = cluster
    this.laptop = laptop
    this.minuteMs = minuteMs
  }

  /** @param minuteMs by default so long that no second timed backup comes during a test */
  static async open(
    t: Test,
    { machines = 3, minuteMs = 12_000, api = 2 as EtcdApi } = {},
  ): Promise<BackupCluster> {
    const { programs } = await resticTools()
    const images = ['db:1', 'db:2', 'migrate:1', 'web:1']
    const cluster = await AppCluster.open({
      machines,
      images,
      api,
      roundMs: minuteMs,
      prepare: async machine => {
        machine.env = await installBackup(machine.root, programs)
      },
    })
    const laptop = await Laptop.open(cluster)
    t.teardown(async () => {
      if (!t.passing()) console.error(cluster.log)
      await laptop.docker.close()
      await cluster.close()
    })
    return new BackupCluster(cluster, laptop, minuteMs)
  }

  readonly fleetctl = (line: string): Promise<string> => this.laptop.fleetctl(line)

  /** Machines count from 1, as their names do. */
  machine(number: number): AppMachine {
    return this.cluster.machines[number - 1]!
  }

  /** Returns the folder of the volume `shop_db` on a machine. */
  volume(number: number): string {
    return `${this.machine(number).root}/var/lib/docker/volumes/shop_db/_data`
  }

  write(number: number, text: string, file = 'rows'): Promise<void> {
    return writeFile(`${this.volume(number)}/${file}`, text)
  }

  read(number: number, file = 'rows'): Promise<string> {
    return readFile(`${this.volume(number)}/${file}`, 'utf8')
  }

  /** Names all that lies beside the volume's data, and that itself. */
  async beside(number: number): Promise<string[]> {
    return (await readdir(dirname(this.volume(number)))).sort()
  }

  body(): Promise<BackupsBody> {
    return this.cluster.ask<BackupsBody>('GET', '/v1/backups')
  }

  /** Waits until the backups of `shop` are as wanted. */
  async row(isSo: (row: BackupRow, body: BackupsBody) => unknown = () => true): Promise<BackupRow> {
    let row: BackupRow | undefined
    await until(async () => {
      const body = await this.body()
      row = body.apps.find(({ name }) => name === 'shop')
      return row !== undefined && Boolean(isSo(row, body))
    }, WAIT_MS_MAX).catch(error =>
      Promise.reject(new Error(`${error.message}: ${isSo} of ${JSON.stringify(row)}`)),
    )
    return row!
  }

  async troubles(): Promise<string[]> {
    return backupTroubles(await this.body(), Date.now()).map(({ key }) => key)
  }

  /** Takes a machine away. Its disk stays, and its containers run on. */
  async lose(number: number): Promise<void> {
    const machine = this.machine(number)
    await this.cluster.killAppd(machine)
    await this.cluster.stopFleet(machine)
  }

  async bringBack(number: number): Promise<void> {
    await this.cluster.startFleet(this.machine(number))
    await this.cluster.startAppd(this.machine(number), this.minuteMs)
  }
}
