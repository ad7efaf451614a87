import { join } from 'node:path'
import t from 'tap'
import { readPem } from './pem.ts'

const PEM = '-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n'

t.test('PEM is read as Windows saves it, and with a name in an old code page above it', async t => {
  const folder = t.testdir({
    windows: Buffer.from(`\ufeff${PEM.replaceAll('\n', '\r\n')}`, 'utf16le'),
    latin: Buffer.from(`friendlyName: café\n${PEM}`, 'latin1'),
  })
  t.equal(await readPem(join(folder, 'windows')), PEM)
  t.equal(await readPem(join(folder, 'latin')), `friendlyName: café\n${PEM}`)
})
