import { resolve } from 'node:path'
import t from 'tap'
import { librariesOf } from './notices.ts'

const ROOT = resolve(import.meta.dirname, '../../..')

t.test('a package without a licence file gives the notices of its bundled files, each once', async t => {
  const files = ['wire/varint.js', 'create.js', 'clone.js'].map(
    file => `node_modules/@bufbuild/protobuf/dist/esm/${file}`,
  )
  const [protobuf, yaml] = await librariesOf(
    [...files, 'node_modules/yaml/dist/index.js', 'build/place.ts'],
    ROOT,
  )
  t.equal(protobuf.texts.length, 2)
  t.match(protobuf.texts[0], /^Copyright 2008 Google Inc.*Redistribution and use/s)
  t.match(protobuf.texts[1], /^Copyright .*Apache License/s)
  t.match(yaml.texts[0], 'Permission to use')
})
