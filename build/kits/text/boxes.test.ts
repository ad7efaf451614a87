import t from 'tap'
import { baseMac, encodeCatalogue, encodeMetadata } from './boxes.ts'

t.test('what Vagrant reads of a box', async t => {
  t.strictSame(JSON.parse(encodeMetadata('virtualbox', 1)), { provider: 'virtualbox', architecture: 'amd64' })
  t.strictSame(JSON.parse(encodeMetadata('libvirt', 16 * 1024 ** 3 + 1)), {
    provider: 'libvirt',
    architecture: 'amd64',
    format: 'qcow2',
    virtual_size: 17,
  })
  t.equal(baseMac('abcdef0123'), '080027ABCDEF')
})

t.test('the catalogue names each box with its sum', async t => {
  const url = 'https://example.org/orlop-libvirt.box'
  const catalogue = JSON.parse(encodeCatalogue('1.2.3', [{ provider: 'libvirt', url, sha256: 'ab' }]))
  t.match(catalogue, {
    name: 'orlop',
    versions: [
      { version: '1.2.3', providers: [{ name: 'libvirt', url, checksum_type: 'sha256', checksum: 'ab' }] },
    ],
  })
})
