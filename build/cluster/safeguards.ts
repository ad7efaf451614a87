import type { AlertsBody } from '#lib/alerts/shapes.ts'
import type { BackupsBody } from '#lib/apps/backup/shapes.ts'
import type { DnsBody } from '#lib/dns/shapes.ts'

/** What the cluster has answered. A part is absent if it has not. */
export interface Safeguards {
  backups?: Pick<BackupsBody, 'offsite'> | undefined
  alerts?: Pick<AlertsBody, 'to' | 'ping'> | undefined
  dns?: Pick<DnsBody, 'provider'> | undefined
}

/** `unsetLines` says what a cluster still lacks before it can be left alone, each with its command. */
export function unsetLines(
  hasExtension: boolean,
  machines: number,
  { backups, alerts, dns }: Safeguards,
): string[] {
  const place = machines > 1 ? 'another machine' : 'the same disk'
  const lacks = [
    !hasExtension && ['backups', 'add backup to the extensions in cluster.yml, and run orlop cluster update'],
    backups?.offsite === undefined && [
      'an off-site place',
      `orlop backups --to s3:https://HOST/BUCKET --kit FILE`,
    ],
    !alerts?.to?.length && ['alerts', `orlop alerts --to URL`],
    alerts?.ping === undefined && ['a ping that notices a dead cluster', `orlop alerts --ping URL`],
    // An older appd does not answer, and one machine has no other to send its visitors to.
    machines > 1 &&
      dns !== undefined &&
      dns.provider === undefined && [
        'DNS that leaves out a dead machine, unless you have a load balancer',
        'orlop dns --provider PROVIDER',
      ],
  ].filter(lack => lack !== false)
  // It trades an outage for the last writes, so nobody lacks it who has not chosen it.
  const offers = hasExtension && machines >= 3
  return [
    ...(lacks.length === 0
      ? []
      : [`${hasExtension ? `The data of apps is backed up to ${place}. ` : ''}Still unset:`]),
    ...lacks.map(([what, how]) => `  ${what}: ${how}`),
    ...(offers
      ? [
          'To have an app restored by itself when the machine with its data dies: orlop backups APP --failover 5m',
        ]
      : []),
  ]
}
