import t from 'tap'
import {
  bondLine,
  gatewayOf,
  given,
  hostOf,
  isTrue,
  keyOfTag,
  macOf,
  maskOf,
  wholeNumber,
} from './spellings.ts'

const bond = option => value => bondLine(option, value)
const mask = pair => maskOf(...pair)

/** Each row has a function, its result, and the spellings that give it. */
const TABLE = [
  [given, undefined, [undefined, null, '', ' ', 'null', {}, []]],
  [given, '24', [24, '24', ' 24\n']],
  [wholeNumber, 1450, [1450, '1450']],
  [wholeNumber, 0, [0, '0']],
  [wholeNumber, undefined, [null, '', -1, 1.5, '1e3', true]],
  [isTrue, true, [true, 'true', 'TRUE', 1, '1', 'y', 'Yes']],
  [isTrue, false, [false, 'false', 0, null, '', 'yesterday']],
  [macOf, 'fa:16:3e:0a:0b:0c', ['fa:16:3e:0a:0b:0c', 'FA:16:3E:0A:0B:0C', 'FA-16-3E-0A-0B-0C']],
  [macOf, undefined, [null, '', 'fa:16:3e']],
  [hostOf, '10.0.0.2', ['10.0.0.2', '10.0.0.2/32']],
  [hostOf, '2001:db8::2', ['2001:db8::2', '2001:db8::2/128', '[2001:db8::2]']],
  [
    mask,
    '24',
    [
      ['10.0.0.2/24', '255.0.0.0'],
      ['10.0.0.2', 24],
      ['10.0.0.2', '24'],
      ['10.0.0.2', '10.0.0.0/24'],
    ],
  ],
  [mask, '255.255.0.0', [['10.0.0.2', '255.255.0.0']]],
  [
    mask,
    undefined,
    [
      ['10.0.0.2', 'null'],
      [null, ''],
    ],
  ],
  [gatewayOf, undefined, [null, '', '0.0.0.0', '::']],
  [gatewayOf, '10.0.0.0', ['10.0.0.0']],
  [bond('mode'), 'Mode=802.3ad', [4, '4', '802.3ad', '802.3AD']],
  [bond('mode'), 'Mode=balance-rr', [0, '0', 'balance-rr']],
  [bond('mode'), 'Mode=active-backup', [1, 'active-backup']],
  [bond('mode'), undefined, [7, null, '', 'lacp\nMode=x']],
  [bond('xmit_hash_policy'), 'TransmitHashPolicy=layer3+4', [1, 'layer3+4']],
  [bond('xmit_hash_policy'), 'TransmitHashPolicy=layer2+3', [2, 'layer2+3']],
  [bond('lacp_rate'), 'LACPTransmitRate=fast', [1, 'fast']],
  [bond('miimon'), 'MIIMonitorSec=100ms', [100, '100']],
  [bond('primary'), undefined, [1]],
  [keyOfTag, 'ssh-ed25519 AAAA ann', ['AUTHORIZED_KEY=ssh-ed25519_AAAA_ann']],
  [keyOfTag, undefined, ['web', 'AUTHORIZED_KEY=', 'NO_AUTHORIZED_KEY=x']],
]

for (const [read, expected, spellings] of TABLE)
  t.strictSame(
    spellings.map(read),
    spellings.map(() => expected),
    `${JSON.stringify(spellings)} is ${expected}`,
  )
