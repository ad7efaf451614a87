import type { ProxyChoices } from '../revision.ts'
import type { AppState, FleetView } from '../rollout/view.ts'
import type { CertificateBody, IngressBody } from '../shapes.ts'
import { lifeOf } from './pem.ts'
import { type Deploys, type IngressView, markOf, NO_ORDER, nextTryOf, type ProxyReport } from './records.ts'
import { isRuled } from './rules.ts'
import {
  HTTP_PORT,
  HTTPS_PORT,
  needsKnownChoices,
  overlap,
  proxyChoicesOf,
  type Wants,
  wantsOf,
} from './wants.ts'

export const INSTALL_INGRESS =
  'Add it to the extensions in cluster.yml, and run orlop cluster update. On virtual machines run orlop extension install ingress, and else fleetctl ssh MACHINE sudo extensionctl install ingress for each'
export const IGNORED_CHOICES =
  'it ignores --trusted-proxy, --access-log, h2c:// and https:// until that machine is updated'
export const IGNORED_RULES =
  'it does not serve redirects, guarded hosts and wildcards until that machine is updated'

type Reported = ProxyReport & { name: string }

/** `ingressOf` says what keeps visitors from an app. It returns undefined for an app without ports and routes. */
export function ingressOf(
  app: AppState,
  view: FleetView,
  ingress: IngressView,
): (IngressBody & ProxyChoices) | undefined {
  const wants = wantsOf([app])
  if (wants.ports.length + wants.routes.length === 0) return undefined
  const reports = [...view.machines.values()]
    .flatMap(({ id, name }) => (ingress.reports.has(id) ? { ...ingress.reports.get(id)!, name } : []))
    .sort((a, b) => (a.name < b.name ? -1 : 1))
  const proxies = reports.filter(({ isInstalled }) => isInstalled)
  const isNowhere = proxies.length === 0 && reports.length === view.machines.size
  const isChosen = needsKnownChoices([...wants.ports, ...wants.routes])
  const hasRules = wants.routes.some(isRuled)
  return {
    ...proxyChoicesOf(app),
    troubles: [
      ...(isNowhere ? [`no machine that is up has the extension ingress. ${INSTALL_INGRESS}`] : []),
      ...portTroubles(wants, proxies),
      ...sentences(
        proxies,
        ({ refused }) => refused.find(one => one.app === app.name)?.why,
        'refuses this app',
      ),
      ...sentences(proxies, ({ failure }) => failure, 'is out of date or down'),
      ...sentences(
        proxies,
        ({ knowsChoices, knowsRules }) =>
          isChosen && !knowsChoices ? IGNORED_CHOICES : hasRules && !knowsRules ? IGNORED_RULES : '',
        'needs an update',
      ),
    ],
    certificates: [...wants.hosts].map(([host, source]) => certificateOf(host, source, ingress, proxies)),
  }
}

function sentences(
  proxies: Reported[],
  whyOf: (report: Reported) => string | undefined,
  verb: string,
): string[] {
  return [...Map.groupBy(proxies, whyOf)].flatMap(([why, some]) =>
    why ? `the proxy on ${namesOf(some)} ${verb}: ${why}` : [],
  )
}

function portTroubles({ ports, routes, hosts }: Wants, proxies: Reported[]): string[] {
  const web = [...(routes.length > 0 ? [HTTP_PORT] : []), ...(hosts.size > 0 ? [HTTPS_PORT] : [])]
  const all = [...ports, ...web.map(published => ({ address: '', published }))]
  return [
    ...new Set(
      all.flatMap(({ address, published }) => {
        const lacking = (why: string): Reported[] =>
          proxies.filter(({ unbound }) =>
            unbound.some(one => one.why === why && one.port === published && overlap(one.address, address)),
          )
        const [held, absent] = [lacking('held'), lacking('absent')]
        if (held.length > 0)
          return `port ${published} is not published on ${namesOf(held)}: another program holds it`
        // An address usually belongs to one machine.
        if (address === '' || absent.length === 0 || absent.length < proxies.length) return []
        return `port ${published} is not published: no machine with a proxy has the address ${address}`
      }),
    ),
  ]
}

function certificateOf(
  host: string,
  source: { pem: string } | { url: string; deploys?: Deploys },
  { orders }: IngressView,
  proxies: readonly Reported[],
): CertificateBody {
  if ('pem' in source) return { host, ...servingOf(host, source.pem, proxies), isOwn: true, why: '' }
  const order = orders.get(host) ?? NO_ORDER
  const { pem, url, why } = order
  const failure =
    url === source.url && why !== '' ? { why, retryAt: nextTryOf(order, source.deploys) } : { why: '' }
  return { host, ...(pem !== '' && servingOf(host, pem, proxies)), isOwn: false, ...failure }
}

function servingOf(
  host: string,
  pem: string,
  proxies: readonly Reported[],
): Pick<CertificateBody, 'expiresAt' | 'laggingProxies'> {
  const mark = markOf(pem)
  const lagging = proxies.flatMap(({ name, certificates }) =>
    certificates && certificates[host] !== mark ? name : [],
  )
  return { expiresAt: lifeOf(pem).expiresAt, ...(lagging.length > 0 && { laggingProxies: lagging }) }
}

function namesOf(reports: readonly Reported[]): string {
  return reports.map(({ name }) => name).join(', ')
}
