/** Bridges of these PCI classes (host, ISA, PCI) work without a driver. */
const BRIDGE = /^60[014]/
const PCI_CLASSES: Record<string, string> = {
  1: 'storage',
  2: 'network',
  3: 'display',
  4: 'multimedia',
  5: 'memory',
  6: 'bridge',
  7: 'communication',
  8: 'system',
  C: 'serial bus',
  D: 'wireless',
}

/** Describes PCI devices and USB interfaces, from lines `/sys/bus/BUS/devices/NAME/uevent:KEY=VALUE`. */
export function deviceLines(lines: readonly string[]): string[] {
  const devices = new Map<string, Record<string, string>>()
  for (const line of lines) {
    const [, bus, name, key, value] = /\/(pci|usb)\/devices\/([^/]+)\/uevent:(\w+)=(.*)$/.exec(line) ?? []
    if (key !== undefined) devices.set(`${bus} ${name}`, { ...devices.get(`${bus} ${name}`), [key]: value! })
  }
  const unbound: string[] = []
  const others: string[] = []
  for (const [name, { DRIVER, DEVTYPE, MODALIAS, PCI_ID, PCI_CLASS = '', PRODUCT = '' }] of devices) {
    // USB drivers bind to the interfaces of a device.
    if (DEVTYPE === 'usb_device') continue
    const usbId = PRODUCT.split('/', 2).map(part => part.padStart(4, '0'))
    const id = PCI_ID?.toLowerCase() ?? usbId.join(':')
    const kind = PCI_CLASSES[PCI_CLASS.slice(0, -4)]
    const text = `  ${name} ${id}${kind === undefined ? '' : ` (${kind})`}`
    if (DRIVER !== undefined) others.push(`${text} ${DRIVER}`)
    else if (BRIDGE.test(PCI_CLASS)) others.push(`${text} needs no driver`)
    else unbound.push(`${text} ${MODALIAS}`)
  }
  return ['Without a driver:', ...(unbound.length > 0 ? unbound : ['  none']), '', 'Others:', ...others]
}
