// Notes what works before the restart into a new slot, and compares after it.

import { mkdir, rm, writeFile } from 'node:fs/promises'
import { dirname } from 'node:path'
import { replaceFile } from '#lib/host/durable.ts'
import { isThere, readIfThere } from '#lib/host/files.ts'
import type { Clock } from '#lib/time/clock.ts'
import type { SlotName } from '../state.ts'
import {
  decodeWorked,
  encodeWorked,
  firstTrouble,
  isOver,
  type Probes,
  type Trouble,
  type Worked,
} from '../trial.ts'

const WORKED = '/var/lib/orlop/worked.json'
/** /usr/lib/orlop/boot-failed reads these two. */
const REASON = '/run/orlop/unhealthy'
const VERDICT = '/run/orlop/trial'
const POLL_MS = 5_000

export interface TrialOptions {
  /** Goes before each path. */
  root: string
  slot: SlotName
  probes: Probes
  clock: Clock
  log(line: string): void
}

/**
 * `noteWorking` records what works now. An update may wait for days, so it runs again at the shutdown. Much has
 * stopped by then, and no container can start, so it only drops what the machine no longer has.
 */
export async function noteWorking({ root, slot, probes }: TrialOptions, isStopping: boolean): Promise<void> {
  const before = await readWorked(root)
  if (isStopping && before?.slot !== slot) return
  const has = (path: string): Promise<boolean> => isThere(root + path)
  const worked: Worked = {
    slot,
    cards: (await probes.cards()).flatMap(({ hasLink, ...card }) => (hasLink ? card : [])),
    hasGateway: (await probes.gateway()) === undefined,
    mesh: await probes.mesh(),
    startsContainers: isStopping && before?.startsContainers === true && (await has('/run/docker.pid')),
    hasProxy:
      (await has('/run/ingress/haproxy.cfg')) &&
      (isStopping ? before?.hasProxy === true : (await probes.proxy()) === undefined),
  }
  const save = async (): Promise<void> => {
    await mkdir(dirname(root + WORKED), { recursive: true })
    await replaceFile(root + WORKED, encodeWorked(worked))
  }
  await save()
  // A machine that does without Docker's memory is not made to start it.
  if (isStopping || !(await has('/run/docker.pid'))) return
  worked.startsContainers = (await probes.container()) === undefined
  await save()
}

/** `checkWorking` waits until all works that worked on the other slot, and returns the trouble at which it gives up. */
export async function checkWorking({
  root,
  slot,
  probes,
  clock,
  log,
}: TrialOptions): Promise<Trouble | undefined> {
  const worked = await readWorked(root)
  if (worked === undefined || worked.slot === slot) return undefined
  const beganAt = clock.now()
  let [certainAt, said, hasContainer] = [beganAt, '', false]
  const container = async (): Promise<Trouble | undefined> => {
    const trouble = hasContainer ? undefined : await probes.container()
    hasContainer = trouble === undefined
    return trouble
  }
  const once: Probes = {
    ...{ cards: () => probes.cards(), gateway: () => probes.gateway(), mesh: () => probes.mesh() },
    ...{ proxy: () => probes.proxy(), container },
  }
  await mkdir(dirname(root + VERDICT), { recursive: true })
  for (; ; await clock.sleep(POLL_MS)) {
    const trouble = await firstTrouble(worked, once)
    if (trouble === undefined) break
    if (trouble.why !== said) log(trouble.why)
    said = trouble.why
    // The boot's deadline may come first, and then finds the reason.
    await writeFile(root + REASON, `${trouble.why}\n`)
    await writeFile(root + VERDICT, trouble.isCertain ? 'certain\n' : 'unsure\n')
    if (!trouble.isCertain) certainAt = clock.now()
    if (isOver(trouble, clock.now() - beganAt, clock.now() - certainAt)) return trouble
  }
  if (said !== '') for (const path of [REASON, VERDICT]) await rm(root + path, { force: true })
  log('all that worked before the update works again')
  return undefined
}

async function readWorked(root: string): Promise<Worked | undefined> {
  const bytes = await readIfThere(root + WORKED)
  return bytes && decodeWorked(bytes.toString())
}
