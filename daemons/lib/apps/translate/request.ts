import { filesFolder } from '../names.ts'
import type { Revision, Service } from '../revision.ts'

/**
 * `requestOf` returns the body of Docker's `POST /containers/create` for an instance. It holds secrets. Several
 * networks need version 1.44 of the API, and a volume's `subpath` needs 1.45.
 */
export function requestOf(revision: Revision, service: Service, index: number): Record<string, unknown> {
  const host = service.container.HostConfig as { Mounts: object[]; NetworkMode: string; UTSMode?: string }
  const folder = filesFolder({ app: revision.app, service: service.name, since: service.since })
  const sent = service.files.map(({ target }, at) => ({
    Type: 'bind',
    Source: `${folder}/${at}`,
    Target: target,
    ReadOnly: true,
  }))
  // Programs such as RabbitMQ find their data by the host name, which would else change with each container.
  const isNamed = service.count === 1 && index === 1 && host.NetworkMode !== 'host' && host.UTSMode !== 'host'
  return {
    ...(isNamed && { Hostname: service.name }),
    ...service.container,
    HostConfig: { ...host, Mounts: [...host.Mounts, ...sent] },
  }
}
