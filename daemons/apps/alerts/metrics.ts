import type { RouteTraffic } from '#lib/apps/traffic/shapes.ts'
import { Metrics, type Sample } from '#lib/metrics/metrics.ts'
import type { Seen } from '#lib/troubles/seen.ts'
import type { Trouble } from '#lib/troubles/shapes.ts'

/** `metricsText` returns the file for node-exporter's textfile collector: docs/alerts.md, "Metrics". */
export function metricsText(seen: Seen, troubles: readonly Trouble[]): string {
  const apps = seen.apps?.apps.filter(({ phase }) => phase !== 'removed') ?? []
  const backups = seen.apps?.backups?.apps ?? []
  const metrics = new Metrics()
  const add = (name: string, help: string, samples: readonly Sample[]) =>
    metrics.gauges(`orlop_${name}`, help, () => samples)
  const time = (labels: Sample['labels'], ms: number | undefined) =>
    ms === undefined ? [] : { labels, value: Math.floor(ms / 1000) }
  const services = (field: 'ready' | 'wanted') =>
    apps.flatMap(app =>
      app.services.map(one => ({ labels: { app: app.name, service: one.name }, value: one[field] })),
    )
  add('machines', 'The machines that fleet lists.', [{ labels: {}, value: seen.machines.length }])
  add(
    'trouble',
    'A trouble that the dashboard shows.',
    troubles.map(({ key, level }) => ({ labels: { key, level }, value: 1 })),
  )
  add('service_ready', 'The healthy instances of a service.', services('ready'))
  add('service_wanted', 'The instances that a service should have.', services('wanted'))
  add(
    'backup_timestamp_seconds',
    'The time of the last whole backup.',
    backups.flatMap(({ name, last }) => time({ app: name }, last?.at)),
  )
  add(
    'backup_offsite_timestamp_seconds',
    'The time of the last backup that is off-site.',
    backups.flatMap(({ name, offsite }) => time({ app: name }, offsite?.at)),
  )
  add(
    'backup_test_timestamp_seconds',
    'The time of the last test of a restore.',
    backups.flatMap(({ name, test }) => time({ app: name }, test?.at)),
  )
  add(
    'certificate_expiry_timestamp_seconds',
    'The time at which a certificate expires.',
    apps.flatMap(({ name, ingress }) =>
      (ingress?.certificates ?? []).flatMap(({ host, expiresAt }) => time({ app: name, host }, expiresAt)),
    ),
  )
  const routes = (read: (route: RouteTraffic) => number | undefined) =>
    apps.flatMap(({ name, traffic }) =>
      (traffic?.routes ?? []).flatMap(route => {
        const value = read(route)
        return value === undefined ? [] : { labels: { app: name, route: route.urls[0]! }, value }
      }),
    )
  add(
    'route_requests',
    'The requests of a route in the last hour.',
    routes(one => one.requests),
  )
  add(
    'route_errors',
    'The answers with 5xx of a route in the last hour.',
    routes(one => one.errors),
  )
  add(
    'route_latency_seconds',
    'The mean time until the headers of an answer in the last hour.',
    routes(({ latencyMs }) => latencyMs && latencyMs / 1000),
  )
  return metrics.text()
}
