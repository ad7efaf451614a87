import t from 'tap'
import { decodeAnswer, encodeAnswer } from './answer.ts'
import { eventOf, stepOf } from './events.ts'
import { decodeRequest, encodeRequest, ORLOP_APP } from './request.ts'
import { readXml } from './xml.ts'

const NASTY = '"><&\'🚢\u202e\t\n=\u0001{}'
const APP = {
  appId: ORLOP_APP,
  version: '1.4.0',
  track: 'stable',
  board: 'amd64-usr',
  machineId: '69d27b356a94476da859461d3a3bc6fd',
  bootId: 'b2f1a2c0-0000-4000-8000-000000000001',
  alias: '',
  oem: '',
  oemVersion: '',
  alephVersion: '1.0.0',
  hasPing: true,
  check: {},
  events: [],
}
const request = change => ({ client: 'update_engine-1', isOnDemand: false, apps: [{ ...APP, ...change }] })
const wire = inner => `<?xml version="1.0" encoding="UTF-8"?>
<response protocol="3.0" server="nebraska"><daystart elapsed_seconds="0"></daystart><app appid="{x}" status="ok">${inner}</app></response>`

t.test('a request is read as it was written, whatever its texts are', t => {
  const full = request({
    alias: 'core-01',
    check: { targetVersionPrefix: '1.4.', waiting: '1.4.2', left: ['1.4.3', '1.4.1'] },
    events: [
      eventOf('failed', { errorCode: 9, isCancelled: true, nextVersion: '1.4.2' }),
      eventOf('good', { previousVersion: '0.0.0.0' }),
      eventOf('failed', { errorCode: 44, reason: 'containerd.service is "failed" & <gone>' }),
    ],
  })
  t.strictSame(decodeRequest(Buffer.from(encodeRequest(full))), full)
  for (const name of ['appId', 'version', 'track', 'board', 'machineId', 'alias', 'oem', 'alephVersion']) {
    const [app] = decodeRequest(Buffer.from(encodeRequest(request({ [name]: NASTY })))).apps
    t.equal(app[name], NASTY.replace('\u0001', '\ufffd'), name)
  }
  t.end()
})

t.test('what a stock client sends is understood', t => {
  const text = `<?xml version="1.0" encoding="UTF-8"?>
<request protocol="3.0" version="update_engine-0.4.10" updaterversion="x" installsource="ondemandupdate" ismachine="1" new="1">
 <os platform="CoreOS" version="Chateau" sp="1.4.0_x86_64"></os>
 <app appid="e96281a6" machinealias="it&#39;s &#34;A&#34;" version='1' ><later/><ping active="1"></ping>
  <event eventtype="3" eventresult="0" errorcode="-1879048183"></event>
 </app>
</request>
`
  const { isOnDemand, apps } = decodeRequest(Buffer.from(text))
  t.ok(isOnDemand)
  t.match(apps, [{ alias: 'it\'s "A"', check: undefined, events: [{ errorCode: 9 }] }])
  t.end()
})

t.test('answers of a running server of another make are read', t => {
  const offer = `<ping status="ok"></ping><updatecheck status="ok"><urls><url codebase="http://m/release/amd64/1.5.0/"></url></urls><manifest version="1.5.0"><packages><package name="release.json" hash="MbYxtW3cYLMjBXzZwsy96SHKuLI=" size="52" required="true"></package></packages><actions></actions></manifest></updatecheck><event status="ok"></event>`
  const cases = [
    [
      offer,
      {
        hasPing: true,
        events: 1,
        check: {
          status: 'ok',
          version: '1.5.0',
          codebases: ['http://m/release/amd64/1.5.0/'],
          packages: [{ name: 'release.json', size: 52, hash: 'MbYxtW3cYLMjBXzZwsy96SHKuLI=' }],
        },
      },
    ],
    ['<event status="ok"></event>', { events: 1, hasPing: false }],
    [
      '<updatecheck status="error-internal"><urls></urls></updatecheck>',
      { check: { status: 'error-internal' } },
    ],
    ['<ping status="ok"></ping>', { hasPing: true, events: 0 }],
    ['<updatecheck status="noupdate"><urls></urls></updatecheck>', { check: { status: 'noupdate' } }],
  ]
  for (const [inner, expected] of cases) t.match(decodeAnswer(Buffer.from(wire(inner))), [expected])
  t.throws(() => decodeAnswer(Buffer.from('<?xml version="1.0" encoding="UTF-8"?>\n')), {
    message: /root element is missing/,
  })
  t.throws(() => decodeAnswer(Buffer.from(wire('<updatecheck status="ok"/>'))), {
    message: /without a version/,
  })
  t.end()
})

t.test('an answer is read as it was written', t => {
  const sha256 = 'n4bQgYhMfWWaL+qgxVrQFaO/TxsrC4Is0V1sFbDwCgg='
  const answers = [
    {
      appId: 'a"<',
      status: 'ok',
      events: 2,
      hasPing: true,
      check: { status: 'noupdate', reason: NASTY.slice(0, 8) },
    },
    { appId: 'b', status: 'error-unknownApplication', events: 0, hasPing: false },
    {
      appId: 'c',
      status: 'ok',
      events: 0,
      hasPing: true,
      check: {
        status: 'ok',
        version: '1.5.0',
        codebases: ['http://a/', 'http://b/?x=1&y=2'],
        packages: [{ name: 'release.json', size: 7, hash: 'x', sha256 }],
      },
    },
  ]
  t.strictSame(decodeAnswer(Buffer.from(encodeAnswer(answers))), answers)
  t.end()
})

t.test('events tell steps', t => {
  for (const step of ['downloading', 'downloaded', 'installed', 'good', 'failed'])
    t.equal(stepOf(eventOf(step)), step)
  t.equal(stepOf({ type: 3, result: 1 }), 'installed')
  t.equal(stepOf({ type: 3, result: 9 }), undefined)
  t.end()
})

t.test('an invalid request is refused in one line', t => {
  const deep = `${'<a>'.repeat(100)}${'</a>'.repeat(100)}`
  const cases = [
    ['', /^the request is not valid Omaha XML: line 1, column 1: root element is missing/],
    ['<request protocol="3.0">', /missing end tag for element request/],
    ['<request protocol="2.0"><app/></request>', /protocol '2.0'/],
    ['<request protocol="3.0"/>', /0 <app> elements/],
    ['<response/>', /begins with <response>/],
    ['<!DOCTYPE a [<!ENTITY b "c">]><request/>', /column 1: document types are not supported/],
    ['<request a="&b;"/>', /entity isn't defined: &b;/],
    ['<request a="&#0;"/>', /invalid character/],
    ['<request a="&#xD800;"/>', /invalid character/],
    ['<app a"b>', /attribute value expected/],
    ['<request a="1" a="2"/>', /duplicate attribute: a/],
    ['<request a="\u0001"/>', /invalid character/],
    ['<request></app>', /column 10: missing end tag/],
    ['<request/><request/>', /column 11: extra content/],
    ['<request/>more', /column 11: extra content/],
    [deep, /nested more than 16 deep/],
    [`<r>${'<a/>'.repeat(5000)}</r>`, /more than 4096 elements/],
    [`<r ${Array.from({ length: 99 }, (_, at) => `a${at}=""`).join(' ')}/>`, /more than 64 attributes/],
    [`<${'r'.repeat(65)}/>`, /more than 64 characters/],
    [' '.repeat(70_000), /70000 bytes/],
    [Buffer.from([0x3c, 0xff]), /UTF-8/],
    [
      '<request protocol="3.0"><app><event eventtype="x"/></app></request>',
      /invalid eventtype 'x' in <event>/,
    ],
  ]
  for (const [text, message] of cases) {
    const refused = t.throws(() => decodeRequest(Buffer.from(text)), { name: 'UserError', message })
    t.match(refused.message, /^.+$/)
  }
  t.end()
})

t.test('damaged requests are read or refused, and quickly', t => {
  const whole = Buffer.from(
    encodeRequest(request({ events: [eventOf('failed', { errorCode: 9, reason: 'x' })] })),
  )
  let seed = 7
  const draw = max => {
    seed = (Math.imul(seed, 1_103_515_245) + 12_345) >>> 0
    return Math.floor((seed / 2 ** 32) * max)
  }
  const bits = Buffer.from('<>&;"\'=/!-? \n')
  let refused = 0
  const begun = process.cpuUsage()
  for (let round = 0; round < 4000; round++) {
    let bytes = Buffer.from(whole)
    for (let count = draw(4); count >= 0; count--) {
      const at = draw(bytes.length)
      const way = draw(4)
      if (way === 0) bytes[at] = bits[draw(bits.length)]
      else if (way === 1) bytes = bytes.subarray(0, at + 1)
      else if (way === 2) bytes = Buffer.concat([bytes.subarray(0, at), bytes.subarray(draw(bytes.length))])
      else bytes[at] = draw(256)
    }
    try {
      decodeRequest(bytes)
    } catch (error) {
      if (error.name !== 'UserError') throw error
      refused += 1
    }
  }
  t.ok(refused > 1000 && refused < 4000, `${refused} of 4000 were refused`)
  for (const part of ['<', '<a ', ' a=', '&', '<!--', '-', '"', '\n', '<a a="']) {
    t.throws(() => readXml(Buffer.from(part.repeat(65_536 / part.length)), 65_536, 'it'), {
      name: 'UserError',
    })
    t.throws(() => readXml(Buffer.from(`<a ${part.repeat(60_000 / part.length)}`), 65_536, 'it'), {
      name: 'UserError',
    })
  }
  t.ok(process.cpuUsage(begun).user < 5e6, 'no input takes long')
  t.end()
})
