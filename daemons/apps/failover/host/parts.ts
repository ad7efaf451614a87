import { policyOf } from '#lib/apps/backup/settings.ts'
import { FAILOVER_FOLDER } from '#lib/apps/failover/files.ts'
import { isAppName } from '#lib/apps/names.ts'
import { namesIn } from '#lib/host/files.ts'
import type { Route } from '../../api/host/server.ts'
import { Refusal } from '../../api/refusal.ts'
import { FAILOVER_MACHINES_MIN, FAILOVER_PATH } from '../../backup/host/failover-needs.ts'
import type { Failover } from '../../world.ts'
import type { FailoverContext } from './context.ts'
import type { Failovers } from './engine.ts'

/** `openFailover` loads the code of failover once that is set, this machine fences an app, or a home asks for a lease. */
export async function openFailover(context: FailoverContext): Promise<Failover & { routes: Route[] }> {
  const { root, records, fleet, machine } = context
  const files = await namesIn(root + FAILOVER_FOLDER)
  const fenced = files.flatMap(file => /^home\.(.+)\.json$/.exec(file)?.[1] ?? [])
  let loading: Promise<Failovers> | undefined
  let engine: Failovers | undefined
  const load = (): Promise<Failovers> => {
    loading ??= import('./engine.ts').then(({ Failovers }) => (engine = new Failovers(context, fenced)))
    return loading
  }
  const loadIfSet = async (): Promise<void> => {
    const { all, apps = {} } = records.get('settings') ?? {}
    if (fenced.length > 0 || [all, ...Object.values(apps)].some(policy => policy?.failoverMs)) await load()
  }
  records.onChange(() => void loadIfSet())
  await loadIfSet()
  const lease: Route['answer'] = async (exchange, app = '') => {
    const { home } = ((await exchange.json()) ?? {}) as { home?: unknown }
    if (!isAppName(app) || typeof home !== 'string') throw new Refusal(400, 'name an app, and its home')
    await exchange.lines(async () => ({ isGranted: await (await load()).grant(app, home), by: machine.id }))
  }
  return {
    routes: [
      { method: 'GET', path: FAILOVER_PATH, answer: async exchange => exchange.send({}) },
      { method: 'POST', path: `${FAILOVER_PATH}/*/lease`, answer: lease },
    ],
    describe: (app, view) => engine?.describe(app, view),
    async admit(app, progress, signal, container) {
      const home = await engine?.homeOf(app)
      if (container !== undefined && home?.fence.record !== undefined) {
        await home.fence.add(container)
        await home.fence.ensure()
      }
      await home?.untilPermitted(progress, signal)
    },
    notesFor(app) {
      const settings = records.get('settings')
      const { failoverMs, everyMs } = policyOf(settings, app)
      const isAble = (fleet.view()?.machines.size ?? 0) >= FAILOVER_MACHINES_MIN && everyMs !== 0
      return isAble && failoverMs === undefined
        ? [
            `if its home dies, it is down until you restore it. To automate that, run fleetctl backups ${app} --failover 5m`,
          ]
        : []
    },
  }
}
