import { readDocument, type Value } from '../../cloudconfig/document.ts'
import { isNothing } from '../../cloudconfig/scalar.ts'
import { View } from '../../cloudconfig/view.ts'
import type { Warn } from '../../metadata/json.ts'
import { type Card, matchNumbered } from '../cards.ts'
import type { Converted } from '../netconf.ts'
import { filesWithNames, isConnected } from '../networkd.ts'
import { NetworkReader } from './reader.ts'
import { readVersion1 } from './version1.ts'
import { readVersion2 } from './version2.ts'

/** Turns the text of cloud-init's network-config into files for systemd-networkd; see `convertNetworkValue`. */
export function convertNetworkConfig(
  text: string,
  cards: readonly Card[] = [],
  warn: Warn = () => undefined,
): Converted {
  const { value, findings } = readDocument(text)
  const error = findings.find(({ severity }) => severity === 'error')
  if (error !== undefined) return { files: [], problems: [`line ${error.line}: ${error.message}`] }
  return convertNetworkValue(value, cards, warn)
}

/**
 * Turns a network-config of version 1 or 2, which may be a part of a larger document, into files for systemd-networkd.
 * Invalid values are problems, unknown keys are warnings, and the rest is applied.
 *
 * @param cards of this machine, for entries that have only a name such as `eth0`
 */
export function convertNetworkValue(
  value: Value | undefined,
  cards: readonly Card[] = [],
  warn: Warn = () => undefined,
): Converted {
  const document = new View(value).value('network') ?? value
  const top = new View(document)
  if (document === undefined || isNothing(document) || top.word('config') === 'disabled')
    return { files: [], problems: [] }
  const reader = new NetworkReader(warn)
  const version = top.integer('version')
  if (version === 1) readVersion1(document, reader)
  else if (version === 2) readVersion2(document, reader)
  else reader.problem(top.at('version'), 'version must be 1 or 2')
  const { interfaces, common, problems } = reader
  for (const found of interfaces) matchNumbered(found, cards)
  // A card without an address is left to DHCP, unless that is clearly meant and another card connects the machine.
  const isSound = problems.length === 0 && interfaces.some(isConnected)
  return { files: filesWithNames(isSound ? interfaces : interfaces.filter(isConnected), common), problems }
}
