/**
 * The description of a virtual machine that VirtualBox, VMware and others import (DMTF DSP0243, Open Virtualization
 * Format 1.1). Pure.
 */

export interface Appliance {
  /** The machine name that the import suggests. */
  name: string
  disk: {
    /** Name of the VMDK beside the description. */
    file: string
    /** Bytes of that file. */
    size: number
    /** Bytes of the disk in it. */
    capacity: number
  }
}

/** One device as CIM properties, in the alphabetical order that the schema requires. */
type Item = readonly (readonly [name: string, value: string | number])[]

/**
 * The hardware, and nothing that an importer could refuse.
 *
 * - Two processors: an imported Linux gets an I/O APIC from VirtualBox only with more than one.
 * - 1024 MiB: with less, the UEFI of VirtualBox hangs, for those who switch to it.
 * - AHCI is in every VirtualBox and VMware, and takes more disks later. The image has drivers for both devices.
 *   VMware knows it only as `vmware.sata.ahci`, which VirtualBox accepts too.
 */
const HARDWARE: readonly Item[] = [
  [
    ['ElementName', '2 processors'],
    ['InstanceID', 1],
    ['ResourceType', 3],
    ['VirtualQuantity', 2],
  ],
  [
    ['AllocationUnits', 'byte * 2^20'],
    ['ElementName', '1024 MiB of memory'],
    ['InstanceID', 2],
    ['ResourceType', 4],
    ['VirtualQuantity', 1024],
  ],
  [
    ['Address', 0],
    ['ElementName', 'SATA controller'],
    ['InstanceID', 3],
    ['ResourceSubType', 'vmware.sata.ahci'],
    ['ResourceType', 20],
  ],
  [
    ['AddressOnParent', 0],
    ['ElementName', 'disk'],
    ['HostResource', 'ovf:/disk/disk1'],
    ['InstanceID', 4],
    ['Parent', 3],
    ['ResourceType', 17],
  ],
  [
    ['AutomaticAllocation', 'true'],
    ['Connection', 'NAT'],
    ['ElementName', 'network card'],
    ['InstanceID', 5],
    ['ResourceSubType', 'E1000'],
    ['ResourceType', 10],
  ],
]

/** ESXi refuses a list without a `vmx` family; 13 is that of ESXi 6.5. VirtualBox only looks for its name in it. */
const FAMILIES = 'vmx-13 virtualbox-2.2'

const NAMESPACES = [
  ['xmlns', 'http://schemas.dmtf.org/ovf/envelope/1'],
  ['xmlns:ovf', 'http://schemas.dmtf.org/ovf/envelope/1'],
  ['xmlns:rasd', 'http://schemas.dmtf.org/wbem/wscim/1/cim-schema/2/CIM_ResourceAllocationSettingData'],
  ['xmlns:vssd', 'http://schemas.dmtf.org/wbem/wscim/1/cim-schema/2/CIM_VirtualSystemSettingData'],
  ['xmlns:vbox', 'http://www.virtualbox.org/ovf/machine'],
]

/**
 * The OVF of an appliance with one disk. It has no `vbox:Machine`, which would have to name the disk by an identity
 * that VirtualBox compares and refuses where it differs; without one, VirtualBox takes the hardware as it is listed.
 */
export function encodeOvf({ name, disk }: Appliance): string {
  const format = 'http://www.vmware.com/interfaces/specifications/vmdk.html#streamOptimized'
  return `<?xml version="1.0" encoding="UTF-8"?>
<Envelope ${NAMESPACES.map(([key, value]) => `${key}="${value}"`).join('\n          ')}>
  <References>
    <File ovf:href="${escapeXml(disk.file)}" ovf:id="file1" ovf:size="${disk.size}"/>
  </References>
  <DiskSection>
    <Info>Virtual disks</Info>
    <Disk ovf:capacity="${disk.capacity}" ovf:diskId="disk1" ovf:fileRef="file1" ovf:format="${format}"/>
  </DiskSection>
  <NetworkSection>
    <Info>Networks</Info>
    <Network ovf:name="NAT">
      <Description>A network of its own behind the host</Description>
    </Network>
  </NetworkSection>
  <VirtualSystem ovf:id="${escapeXml(name)}">
    <Info>A virtual machine</Info>
    <OperatingSystemSection ovf:id="101">
      <Info>The operating system</Info>
      <Description>Linux26_64</Description>
      <vbox:OSType ovf:required="false">Linux26_64</vbox:OSType>
    </OperatingSystemSection>
    <VirtualHardwareSection>
      <Info>Hardware</Info>
      <System>
        <vssd:ElementName>Virtual Hardware Family</vssd:ElementName>
        <vssd:InstanceID>0</vssd:InstanceID>
        <vssd:VirtualSystemIdentifier>${escapeXml(name)}</vssd:VirtualSystemIdentifier>
        <vssd:VirtualSystemType>${FAMILIES}</vssd:VirtualSystemType>
      </System>
${HARDWARE.map(encodeItem).join('')}    </VirtualHardwareSection>
  </VirtualSystem>
</Envelope>
`
}

function encodeItem(item: Item): string {
  const lines = item.map(([name, value]) => `        <rasd:${name}>${value}</rasd:${name}>\n`)
  return `      <Item>\n${lines.join('')}      </Item>\n`
}

const ENTITIES: Record<string, string> = { '&': '&amp;', '<': '&lt;', '>': '&gt;', '"': '&quot;' }

function escapeXml(text: string): string {
  return text.replace(/[&<>"]/g, character => ENTITIES[character]!)
}
