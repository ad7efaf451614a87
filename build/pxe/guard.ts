/** The headers that show whether a web page has sent a request through a visitor's browser. */
export interface Sender {
  host: string | undefined
  origin: string | undefined
}

const LOOPBACK = /^(?:localhost|127\.[\d.]+|::1|::ffff:127\.[\d.]+)$/i
/** No name server can point these elsewhere. Guests of QEMU and VirtualBox reach the host's loopback as 10.0.2.2. */
const NO_NAME = /^(?:localhost|\d+\.\d+\.\d+\.\d+|\[[0-9a-f:.]+\])$/

/**
 * Says why a request is refused; undefined when it is not. Machines send no `Origin`. A page that has pointed its own
 * name at this server (DNS rebinding) sends that name as `Host`.
 *
 * @param listen the address that the server listens at
 * @param names the accepted names; without any, a server that is not on loopback accepts all
 */
export function whyRefused(
  { host, origin }: Sender,
  listen: string,
  names: readonly string[],
): string | undefined {
  if (origin !== undefined) return 'requests from web pages are refused'
  if (host === undefined || (names.length === 0 && !LOOPBACK.test(listen))) return undefined
  const name = host.toLowerCase().replace(/:\d+$/, '')
  if (NO_NAME.test(name) || names.some(known => known.toLowerCase() === name)) return undefined
  return 'unknown host name; use the address, or start orlop pxe with --allow-host NAME'
}
