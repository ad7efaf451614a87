import { setTimeout as pause } from 'node:timers/promises'
import type { Test } from 'tap'
import { patience } from '../../../lib/pace.ts'
import type { Operator } from './operator.ts'
import type { Server } from './server.ts'
import type { Site } from './site.ts'

const SOON_MS = 600_000
const LOOK_MS = 3000
const KILLED = 137

export const BOOT_ID = 'cat /proc/sys/kernel/random/boot_id'
/** A hash of all that an old system has, apart from what each boot writes. */
export const FILES =
  'cd / && find boot etc root srv usr/bin var/tmp -xdev -type f | sort | xargs sha256sum | sha256sum'

/** A small app. Its page has the word. */
export function siteFile(word: string, instances = 1): Record<string, string> {
  const command = `sh -c 'mkdir -p /www && echo ${word} > /www/index.html && exec httpd -f -h /www'`
  return {
    'compose.yaml': `name: site\nservices:\n  web:\n    image: busybox\n    init: true\n    scale: ${instances}\n    command: ${command}\n`,
  }
}

/** `eventually` waits for a condition, through errors too. */
export async function eventually(what: string, holds: () => Promise<boolean>): Promise<void> {
  let last: unknown
  for (const endAt = performance.now() + patience(SOON_MS); performance.now() < endAt; await pause(LOOK_MS))
    try {
      if (await holds()) return
    } catch (error) {
      last = error
    }
  throw new Error(`${what}: not in time; last error: ${last}`)
}

/** `killInEach` types a command again and again, and kills it in each of these steps. */
export async function killInEach(
  t: Test,
  operator: Operator,
  words: string[],
  steps: readonly [RegExp, number][],
): Promise<void> {
  for (const [at, afterMs] of steps) {
    const { status, text } = await operator.type(words, { at, afterMs })
    if (!t.equal(status, KILLED, `killed ${afterMs / 1000} s after ${at}`)) throw new Error(text)
  }
}

/** `inOrder` runs steps that build on one another, until one fails. */
export async function inOrder(
  t: Test,
  steps: Readonly<Record<string, (t: Test) => Promise<void>>>,
): Promise<void> {
  for (const [name, step] of Object.entries(steps)) if (t.passing()) await t.test(name, { timeout: 0 }, step)
}

/** `DEPLOY_SITE` are the flags with which `create` deploys the small app. */
export const DEPLOY_SITE = ['--deploy', 'compose.yaml', '--route', 'http://site.test=web:80']

/** `restart` restarts a server in order, and waits until the same login works again. */
export async function restart(operator: Operator, dest: string): Promise<void> {
  const before = await operator.ssh(dest, BOOT_ID)
  await operator.ssh(dest, 'sudo systemd-run --on-active=2 --timer-property=AccuracySec=1s systemctl reboot')
  await eventually(`the restart of ${dest}`, async () => (await operator.ssh(dest, BOOT_ID)) !== before)
}

/** `restartAndVisit` restarts each server in turn, and checks that it runs from its disk and serves the word of the small app. */
export async function restartAndVisit(
  t: Test,
  { site, operator, word }: { site: Site; operator: Operator; word: string },
  servers: readonly Server[],
): Promise<void> {
  for (const server of servers) {
    const on = (command: string) => operator.ssh(`core@${server.address}`, command)
    await restart(operator, `core@${server.address}`)
    t.match(
      await on('readlink -f /run/orlop/dev/root-a'),
      /^\/dev\/vda\d$/,
      `${server.name} runs from its disk`,
    )
    const page = async () => (await site.visit('http://site.test/', server)).body
    await eventually(`the page on ${server.name}`, async () => (await page()) === `${word}\n`)
    t.pass(`${server.name} serves the app after a restart`)
  }
}
