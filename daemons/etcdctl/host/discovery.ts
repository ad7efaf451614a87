import { dnsResolver } from '#lib/host/dns.ts'

/**
 * Asks DNS for the client endpoints of a domain: `_etcd-client-ssl._tcp` names those with TLS, `_etcd-client._tcp`
 * those without. ORLOP_DNS_SERVERS names other servers than the machine's.
 *
 * @param suffix follows the service's name, for one of several clusters
 * @throws Error when neither gives any
 */
export async function discover(
  domain: string,
  suffix = '',
): Promise<{ secure: string[]; insecure: string[] }> {
  const dns = dnsResolver(process.env['ORLOP_DNS_SERVERS'] ?? '')
  const problems: string[] = []
  const lookUp = async (service: string, scheme: string): Promise<string[]> => {
    const name = `_${service}${suffix && `-${suffix}`}._tcp.${domain}`
    try {
      const records = await dns.resolveSrv(name)
      records.sort((a, b) => a.priority - b.priority || b.weight - a.weight)
      return records.map(record => `${scheme}://${record.name.replace(/\.$/, '')}:${record.port}`)
    } catch (error) {
      const code = error instanceof Error && 'code' in error ? error.code : undefined
      problems.push(`lookup ${name}: ${code === 'ENOTFOUND' ? 'no such host' : describe(error)}`)
      return []
    }
  }
  const secure = await lookUp('etcd-client-ssl', 'https')
  const insecure = await lookUp('etcd-client', 'http')
  if (secure.length + insecure.length === 0) throw new Error(`dns lookup errors: ${problems.join(' and ')}`)
  return { secure, insecure }
}

function describe(error: unknown): string {
  return error instanceof Error ? error.message : String(error)
}
