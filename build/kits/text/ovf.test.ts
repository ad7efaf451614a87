import t from 'tap'
import { encodeOvf } from './ovf.ts'

const disk = { file: 'orlop-1.2.3-disk001.vmdk', size: 1000, capacity: 1 << 30 }

t.test('the hardware is what every importer takes, and nothing else', async t => {
  const ovf = encodeOvf({ name: 'orlop-1.2.3', disk })
  const items = [...ovf.matchAll(/<Item>(.*?)<\/Item>/gs)].map(([, item]) =>
    Object.fromEntries([...item.matchAll(/<rasd:(\w+)>(.*?)</g)].map(([, name, value]) => [name, value])),
  )
  t.strictSame(
    items.map(({ ElementName: _, ...rest }) => rest),
    [
      { InstanceID: '1', ResourceType: '3', VirtualQuantity: '2' },
      { InstanceID: '2', ResourceType: '4', VirtualQuantity: '1024', AllocationUnits: 'byte * 2^20' },
      { InstanceID: '3', ResourceType: '20', ResourceSubType: 'vmware.sata.ahci', Address: '0' },
      {
        InstanceID: '4',
        ResourceType: '17',
        Parent: '3',
        AddressOnParent: '0',
        HostResource: 'ovf:/disk/disk1',
      },
      {
        InstanceID: '5',
        ResourceType: '10',
        ResourceSubType: 'E1000',
        Connection: 'NAT',
        AutomaticAllocation: 'true',
      },
    ],
  )
  t.match(ovf, '<vssd:VirtualSystemType>vmx-13 virtualbox-2.2<')
  t.notMatch(ovf, /<vbox:Machine/)
  for (const item of items)
    t.strictSame(Object.keys(item), Object.keys(item).sort(), 'as the schema orders them')
})

t.test('the disk is named with its sizes, and names stay text', async t => {
  const ovf = encodeOvf({ name: 'a"<b>&c', disk })
  t.match(ovf, '<File ovf:href="orlop-1.2.3-disk001.vmdk" ovf:id="file1" ovf:size="1000"/>')
  t.match(ovf, 'ovf:capacity="1073741824"')
  t.match(ovf, '<VirtualSystem ovf:id="a&quot;&lt;b&gt;&amp;c">')
})
