// The files that Proxmox VE 9 puts on a machine's cloud-init drive, in its layout and with its quoting.

import { createHash } from 'node:crypto'

/** A card of a machine, with its `ipconfigN`. */
export interface ProxmoxCard {
  mac: string
  /** `dhcp`, or an address in a network of 24 bits. */
  ip: string
  gateway?: string
}

/** The settings of a machine that reach its drive. */
export interface ProxmoxSettings {
  name: string
  keys: string[]
  cards: ProxmoxCard[]
  user?: string
  password?: string
}

/** The name server and search domain of every drive. Nothing answers at this address. */
export const PROXMOX_DNS = { server: '10.0.2.53', search: 'lab.example' }

/** The user data that Proxmox makes when no snippet replaces it. */
export function proxmoxUserData({ name, keys, user, password }: ProxmoxSettings): string {
  return lines([
    '#cloud-config',
    `hostname: ${name}`,
    'manage_etc_hosts: true',
    `fqdn: ${name}.${PROXMOX_DNS.search}`,
    user && `user: ${user}`,
    user === 'root' && 'disable_root: False',
    password && `password: ${password}`,
    keys.length > 0 && 'ssh_authorized_keys:',
    ...keys.map(key => `  - ${key}`),
    'chpasswd:\n  expire: False',
    user !== 'root' && 'users:\n  - default',
    'package_upgrade: true',
  ])
}

/** The files of the default drive, whose label is `cidata`. */
export function noCloudFiles(settings: ProxmoxSettings): Record<string, string> {
  const cards = settings.cards.flatMap(({ mac, ip, gateway }, number) => [
    `    - type: physical\n      name: eth${number}\n      mac_address: '${mac}'\n      subnets:`,
    ip === 'dhcp' && '      - type: dhcp4',
    ip !== 'dhcp' && `      - type: static\n        address: '${ip}'\n        netmask: '255.255.255.0'`,
    gateway && `        gateway: '${gateway}'`,
  ])
  const { server, search } = PROXMOX_DNS
  const names = `    - type: nameserver\n      address:\n      - '${server}'\n      search:\n      - '${search}'`
  const network = lines(['version: 1', 'config:', ...cards, names])
  const userData = proxmoxUserData(settings)
  const metadata = `instance-id: ${digest(userData + network)}\n`
  return { 'meta-data': metadata, 'network-config': network, 'user-data': userData, 'vendor-data': '' }
}

/** The files of `citype: configdrive2`, whose label is `config-2`. */
export function configDriveFiles(settings: ProxmoxSettings): Record<string, string> {
  const cards = settings.cards.flatMap(({ ip, gateway }, number) => [
    `auto eth${number}\niface eth${number} inet ${ip === 'dhcp' ? 'dhcp' : 'static'}`,
    ip !== 'dhcp' && `        address ${ip}\n        netmask 255.255.255.0`,
    gateway && `        gateway ${gateway}`,
  ])
  const names = `        dns_nameservers ${PROXMOX_DNS.server}\n        dns_search ${PROXMOX_DNS.search}`
  const network = lines(['auto lo\niface lo inet loopback\n', names, ...cards])
  const userData = proxmoxUserData(settings)
  const metadata = { uuid: digest(userData + network), network_config: { content_path: '/content/0000' } }
  return {
    'openstack/content/0000': network,
    'openstack/latest/meta_data.json': JSON.stringify(metadata),
    'openstack/latest/user_data': userData,
    'openstack/latest/vendor_data.json': '',
  }
}

function lines(all: readonly (string | false | undefined)[]): string {
  return `${all.filter(Boolean).join('\n')}\n`
}

function digest(text: string): string {
  return createHash('sha1').update(text).digest('hex')
}
