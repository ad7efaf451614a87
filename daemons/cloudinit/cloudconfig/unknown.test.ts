import t from 'tap'
import { compileConfig } from '../config.ts'
import { renderFindings } from './render.ts'

const told = (text: string | Buffer): string[] =>
  renderFindings(compileConfig(Buffer.from(text), { substitutes: {} }).findings)

t.test('why user data is nothing that is known', t => {
  const cases: [string, RegExp][] = [
    ['Content-Type: multipart/mixed; boundary="a"\n\n--a\n', /^line 1:1: error: multipart MIME/],
    ['#cloud-config\\nhostname: a\\n', /its line breaks are written as \\n/],
    ['```yaml\n#cloud-config\n```\n', /Markdown code fence/],
    ['\n#cloud-config hostname: a', /^line 2:1: error: the first line must be "#cloud-config" and nothing/],
    ['#include\nhttp://h/\n', /for cloud-init of other systems/],
    ['<!DOCTYPE html>\n', /a web page/],
    ['// mine\n{"ignition": {}}', /JSON has no comments/],
    ['{"hostname": "a"}', /JSON is read as Ignition/],
    ['hostname: a\n', /begins with the line "#cloud-config"/],
    [Buffer.from('#cloud-config\nhostname: a\n').toString('base64'), /'#cloud-config' in base64/],
    ['hello', /must be "#cloud-config" or begin with "#!", or be Ignition/],
  ]
  for (const [text, line] of cases) t.match(told(text), [line], text)
  t.strictSame(told('# cloud-config\nhostname: a\n'), [
    'line 1:1: warning: the first line must be "#cloud-config" for other systems',
  ])
  t.end()
})

t.test('a script is taken as it is, but for line ends', t => {
  const script = (bytes: Buffer) => {
    const [step] = compileConfig(bytes, { substitutes: { private_ipv4: '10.0.0.1' } }).plan.steps
    return step?.kind === 'script' ? Buffer.from(step.content).toString('latin1') : 'none'
  }
  const latin1 = (text: string) => Buffer.from(text, 'latin1')
  t.equal(script(latin1('#!/bin/sh\r\n# caf\xe9 $private_ipv4\r\n')), '#!/bin/sh\n# caf\xe9 10.0.0.1\n')
  t.equal(script(latin1('#!/bin/sh\nexit\n\0\xff\r\n')), '#!/bin/sh\nexit\n\0\xff\r\n', 'a program behind it')
  t.equal(script(Buffer.from('\ufeff#!/bin/sh\r\n', 'utf16le')), '#!/bin/sh\n')
  t.end()
})

t.test('spaces and quotes that are none to YAML', t => {
  const cases: [string, string][] = [
    [
      'users:\n  - name:core\n',
      'warning: incorrect type for "users" (want struct): a space is missing after the colon',
    ],
    ['users:\n  -name: core\n', 'error: a space is missing after the dash'],
    ['coreos:\n\u00a0\u00a0update: {}\n', 'this line is indented with a no-break space'],
    ['hostname:\u00a0a\n', 'a no-break space follows the colon'],
    ['write_files:\n  - path: /etc/a\n    content: “a”\n', 'typographic quotes become part of the value'],
    [
      'coreos:\n  units:\n    - name: a.service\n      content: |\n        [Service]\n        ExecStart=/bin/a\u00a0b\n',
      'line 7:25: warning: systemd does not treat a no-break space as a space',
    ],
    ['users:\n  - name: a\n\tgecos: b\n', 'line 4:1: error: tabs cannot be used for indentation'],
    ['writeFiles: []\n', 'did you mean "write_files"?'],
  ]
  for (const [text, part] of cases) {
    const lines = told(`#cloud-config\n${text}`)
    t.ok(
      lines.some(line => line.includes(part.replace(/^(warning|error): /, ''))),
      `${text}: ${lines}`,
    )
  }
  t.end()
})
