import t from 'tap'
import { compileConfig } from '../config.ts'
import { NO_METADATA } from './metadata.ts'
import { withNameOf } from './platform.ts'

t.test("a cloud's user data inherits the hostname that built-in user data has left", async t => {
  const metadata = { ...NO_METADATA, hostname: 'cloud' }
  const after = (text: string, isNamed = false) => {
    const compiled = compileConfig(Buffer.from(text), metadata)
    return withNameOf({ ...compiled, found: { source: 'OEM' } }, isNamed, metadata).hostname
  }
  t.equal(after('#cloud-config\nhostname: own'), 'own')
  t.equal(after('#!/bin/sh'), 'cloud')
  t.equal(after('#cloud-config\npreserve_hostname: true'), undefined)
  t.equal(after('{"ignition": {"version": "3.3.0"}}', true), undefined)
})
