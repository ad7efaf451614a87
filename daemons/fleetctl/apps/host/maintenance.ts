import { isUtf8 } from 'node:buffer'
import { hostname } from 'node:os'
import { type MaintenanceOrder, whyNoPage } from '#lib/apps/ingress/maintenance.ts'
import type { AppBody } from '#lib/apps/shapes.ts'
import { readBounded } from '#lib/host/text.ts'
import type { Context } from '../../command.ts'
import { mayProceed } from '../../consent.ts'
import { Failure } from '../../io.ts'
import { maintenancePlan } from '../maintenance.ts'
import { linesText } from '../text.ts'
import { type Appd, appPath, isUnknownPath } from './appd.ts'
import { existing, operands } from './named.ts'

/** A proxy follows within a second or two. A slow machine may need this long to check its configuration. */
const FOLLOW_MS_MAX = 60_000
const USAGE = 'maintenance APP on|off [--page FILE]'

/** `maintenance` ends when all proxies have followed, so that a script may go on with its migration. */
export async function maintenance(context: Context, appd: Appd): Promise<number> {
  const { flags, io } = context
  const [word, verb] = operands(context, 2, 2, USAGE)
  const isOn = verb === 'on'
  if (!isOn && (verb !== 'off' || flags.given('page'))) throw new Failure(`usage: fleetctl ${USAGE}`, 2)
  const order: MaintenanceOrder = {
    isOn,
    ...(flags.given('page') && { page: await readPage(flags.text('page')) }),
    by: `${io.env.SUDO_USER || io.env.USER || io.env.LOGNAME || 'unknown'}@${hostname()}`,
  }
  let app = await existing(appd, word!)
  const { name } = app
  const send = (more = {}): Promise<AppBody> =>
    appd.json<AppBody>('POST', `${appPath(name)}/maintenance`, { ...order, ...more }).catch(error => {
      if (!isUnknownPath(error)) throw error
      throw new Failure("this machine's release has no maintenance page; update the machines first")
    })
  await send({ isDryRun: true })
  if (!isOn && app.maintenance === undefined) {
    if (!(await mayProceed(context, [`${name} is not in maintenance`]))) return 0
  } else {
    const question = isOn ? `Put ${name} into maintenance?` : undefined
    if (!(await mayProceed(context, maintenancePlan(app, isOn, flags.text('page')), question))) return 0
    app = await send()
  }
  for (const endAt = io.now() + FOLLOW_MS_MAX; app.laggingProxies !== undefined;) {
    if (io.now() > endAt)
      throw new Failure(
        `maintenance is ${verb}, but the proxy on ${app.laggingProxies.join(', ')} has not followed yet; see fleetctl apps ${name}`,
      )
    app = (await appd.app(name, app.tag)) ?? (await existing(appd, name))
  }
  if ((app.maintenance !== undefined) !== isOn)
    throw new Failure(`somebody has changed that meanwhile; see fleetctl apps ${name}`)
  const end = isOn ? `is in maintenance, until fleetctl maintenance ${name} off` : 'is served'
  io.out(linesText([`${name} ${end}`]))
  return 0
}

async function readPage(path: string): Promise<string> {
  const bytes = await readBounded(path)
  const why = isUtf8(bytes) ? whyNoPage(`${bytes}`) : 'is not text in UTF-8'
  if (why !== undefined) throw new Failure(`--page ${path} ${why}; give a small page of HTML`, 2)
  return `${bytes}`
}
