import { execFileSync } from 'node:child_process'
import t from 'tap'
import { compileConfig } from '../../daemons/cloudinit/config.ts'
import { Checker } from './check.ts'
import { fillTemplate, Template } from './template.ts'

const VALUES = [
  'word',
  'pass #1 word',
  'word\\new',
  'a: b',
  "it's",
  'say "hi"',
  '[a, b]',
  '{"a": 1}',
  '- a',
  '*a',
  'a:',
  'null',
  '0644',
  ' edge ',
  'one\ntwo',
  'one\n  two\n\n',
  '\nhostname: other',
  'tab\there',
  '100%',
  'é\u2028😀',
  '$(echo a) `echo b` $HOME $&',
  'end\\',
  '{{v}}',
  'a; echo b',
  'zq0q0z',
]
const CLOUD = '#cloud-config\nwrite_files:\n  - path: /etc/a\n    content: '
const BUTANE = 'variant: fcos\nversion: 1.4.0\nstorage:\n  files:\n    - path: /etc/a\n      '
const ignition = (file: string): string =>
  `{\n\t"ignition": {"version": "3.3.0"},\n\t"storage": {"files": [{"path": "/etc/a", ${file}}]}\n}\n`

/** The user-data of a machine with these values, and the lines that the server prints about it. */
function served(text: string, vars: Record<string, string>): { text: string; told: string[] } {
  const [template, values] = [new Template(text, 'u'), new Map(Object.entries(vars))]
  const { asYaml, findings } = new Checker(template).check(values)
  return {
    text: template.fill(values, asYaml).text,
    told: findings.map(one => `${one.line}: ${one.message}`),
  }
}

/** The contents of the files that a machine writes. */
function written(text: string): string[] {
  const { plan } = compileConfig(Buffer.from(text), { substitutes: { private_ipv4: '10.0.0.7' } })
  return plan.steps.flatMap(step =>
    step.kind === 'file' && step.content?.kind === 'inline'
      ? [Buffer.from(step.content.bytes).toString()]
      : [],
  )
}

t.test('values stay text in YAML and JSON', t => {
  const templates: [template: string, expected: string][] = [
    [`${CLOUD}{{v}}\n`, '@'],
    [`${CLOUD}a {{v}} b # {{v}}\n`, 'a @ b'],
    [`${CLOUD}a {{v}}\n      {{v}} b\n`, 'a @ @ b'],
    [`${CLOUD}'''{{v}}'\n`, "'@"],
    [`${CLOUD}"\\t{{v}}\n      {{v}}"\n`, '\t@ @'],
    [`${CLOUD}| # {{v}}\n      {{v}}\n      b={{v}}\n    owner: root\n`, '@\nb=@\n'],
    [`${CLOUD}>-\n      a\n      {{v}}\n\n      b\n`, 'a @\nb'],
    [`${CLOUD}|\n      $private_ipv4 \\$private_ipv4 {{v}}\n`, '10.0.0.7 $private_ipv4 @\n'],
    [`${CLOUD}"\\$private_ipv4 {{v}}"\n`, '$private_ipv4 @'],
    ['#cloud-config\nwrite_files: [{path: /etc/a, content: {{v}}}]\n', '@'],
    [`${BUTANE}contents:\n        inline: x{{v}}\n`, 'x@'],
    [`${BUTANE}contents: {source: "data:,{{v}}"}\n`, '@'],
    [ignition('"contents": {"source": "data:,a%20{{v}}"}'), 'a @'],
  ]
  for (const [template, expected] of templates)
    t.strictSame(
      VALUES.map(v => written(served(template, { v }).text)),
      VALUES.map(v => [expected.replaceAll('@', () => v)]),
      template,
    )
  const json = '{"ignition": {"version": "3.3.0"}, "passwd": {"users": [{"name": "a", "gecos": "{{v}}"}]}}'
  const gecosOf = (v: string): string => JSON.parse(served(json, { v }).text).passwd.users[0].gecos
  t.strictSame(VALUES.map(gecosOf), VALUES)
  t.end()
})

t.test('values stay text in scripts', t => {
  const script = `#!/bin/sh
# it's {{v}}
a={{v}}
printf '%s|' "$a" ''{{v}} '{{v}}' "{{v}}" "$(printf %s. '{{v}}')" \${#a}x"{{v}}" | sed 's/|[0-9]*x/|/'
cat <<A; cat <<'B' # "
it's {{v}}
A
{{v}}
B
printf %s "{{v}}"
`
  for (const v of VALUES) {
    const output = execFileSync('sh', ['-c', served(script, { v }).text], { encoding: 'utf8' })
    t.equal(output, `${v}|${v}|${v}|${v}|${v}.|${v}|it's ${v}\n${v}\n${v}`, encodeURI(v))
  }
  t.end()
})

t.test('a value that cannot be kept is refused with its line', t => {
  const cases: [template: string, value: string, message: RegExp][] = [
    ['#!/bin/sh\ncat <<END\n{{v}}\nEND\n', 'a\nEND\nb', /^u:3: \{\{v}} has a line that this here-document/],
    ['#!/bin/sh\necho `echo {{v}}`\n', 'a;b', /^u:2: \{\{v}} cannot be kept as text here$/],
    ['#!/usr/bin/awk -f\nBEGIN { print "{{v}}" }\n', '"', /^u:2: \{\{v}} cannot be kept/],
    ['#!/bin/sh\necho "{{v}}"\n', 'a\r\n', /^u:2: \{\{v}} has a NUL or a carriage return/],
    [`${CLOUD}${'{{v}}'.repeat(100)}`, 'a'.repeat(100_000), /^u:4: \{\{v}} makes the file longer than/],
    [`${CLOUD}${'{{v}}'.repeat(10_001)}`, '', /^u:4: more than 10000 placeholders/],
  ]
  for (const [template, v, message] of cases)
    t.throws(() => fillTemplate(template, new Map([['v', v]]), 'u'), { name: 'UserError', message })
  const { told } = served(`${CLOUD}|\n      {{v}}\nhostname: {{v}}\n`, {
    v: 'a\nmanage_etc_hosts: localhost',
  })
  t.match(told.join('\n'), /^6: .*host/, 'lines are those of the template')
  t.end()
})

t.test(
  'values that are meant as syntax are inserted as they are, with a warning unless they are simple',
  t => {
    const keys = '#cloud-config\ncoreos:\n  units: {{v}}\n'
    const cases: [template: string, value: string, told: string[]][] = [
      [`${BUTANE}mode: {{v}}\n`, '0644', []],
      [ignition('"mode": {{v}}'), '420', []],
      [`${CLOUD}http://{{v}}:80\n`, '$private_ipv4', []],
      ['#!/bin/sh\nls {{v}}\n', '', []],
      [keys, '[{name: a.service, command: start}]', ['3: {{v}} is inserted as YAML, not as text']],
      [`${CLOUD}a\n{{v}}\n`, 'hostname: a', ['5: {{v}} is inserted as YAML, not as text']],
      [`${CLOUD}{{v}}\n`, '|\n      a', ['4: {{v}} is inserted as YAML, not as text']],
      [
        '#cloud-config\nusers: [{name: a, groups: [{{v}}]}]\n',
        'b, c',
        ['2: {{v}} is inserted as YAML, not as text'],
      ],
      [ignition('"contents": {{v}}'), '{}', ['3: {{v}} is not between quotes, so it is inserted as JSON']],
      [
        `${BUTANE}contents: {source: "data:,{{v}}"}\n`,
        'a%20b',
        ['6: {{v}} is taken as percent-encoded already'],
      ],
      [
        '#!/bin/sh\nls {{v}}\n',
        '-l /',
        ['2: {{v}} becomes several words; put it between quotes if it is one'],
      ],
      ['#!/bin/sh\n{{v}}\n', 'ls | wc', ['2: {{v}} is inserted as commands, not as text']],
    ]
    for (const [template, v, told] of cases) {
      const result = served(template, { v })
      const own = result.told.filter(line => !line.includes('$private_ipv4'))
      t.strictSame([result.text, own], [template.replace('{{v}}', () => v), told], template)
    }
    const indented = served(`${CLOUD}|\n      {{v}}\n`, { v: 'a\n      b' })
    t.strictSame(written(indented.text), ['a\nb\n'])
    t.match(indented.told.join(), /^5: \{\{v}} is taken as indented/)
    const vars = { units: '[{name: a.service}]', text: '[c]' }
    const mixed = served(`${CLOUD}{{text}}\nusers: {{users}}\ncoreos:\n  units: {{units}}\n`, {
      ...vars,
      users: '[]',
    })
    t.match(
      mixed.text,
      'content: "[c]"\nusers: []\ncoreos:\n  units: [{name: a.service}]\n',
      'each on its own',
    )
    t.end()
  },
)
