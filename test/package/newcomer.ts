import { execFile } from 'node:child_process'
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import t from 'tap'
import { patience } from '../lib/pace.ts'

/** Packing and installing write some 300 MB, on a host busy with other tests. */
t.setTimeout(patience(600_000))

export const ROOT = resolve(import.meta.dirname, '../..')
const OUTPUT_BYTES_MAX = 16 * 1024 * 1024
export const NPM_FLAGS = ['--no-audit', '--no-fund', '--no-update-notifier', '--loglevel=error']

/** This folder is removed when the test file ends. */
export const folder = await mkdtemp(join(tmpdir(), 'orlop package ü '))
t.teardown(() => rm(folder, { recursive: true, force: true }))

interface Said {
  status: number
  stdout: string
  stderr: string
}

/** Runs a program as somebody would who has never used Orlop. */
export async function run(file: string, words: string[], cwd: string, more = {}): Promise<Said> {
  const env = {
    ...process.env,
    ORLOP_HOME: join(folder, 'machines'),
    ORLOP_KEYS: join(folder, 'keys'),
    ORLOP_OUT: undefined,
    ORLOP_COMMAND: undefined,
    ...more,
  }
  return await new Promise(done =>
    execFile(file, words, { cwd, env, maxBuffer: OUTPUT_BYTES_MAX }, (error, stdout, stderr) =>
      done({ status: error === null ? 0 : Number(error.code), stdout, stderr }),
    ),
  )
}
