import { describeFailure } from '#lib/errors.ts'
import { readBounded } from '#lib/host/text.ts'
import { printable } from '#lib/printable.ts'
import { sortFindings } from '../../../daemons/cloudinit/cloudconfig/render.ts'
import { Unpacker } from '../../../daemons/cloudinit/cloudconfig/unpack.ts'
import type { Finding, Format } from '../../../daemons/cloudinit/plan/report.ts'
import { USER_DATA_BYTES_MAX } from '../../../daemons/cloudinit/source/host/files.ts'
import { type Findings, readFindings } from '../../host/findings.ts'
import { readStdin } from '../../host/stdin.ts'
import { upgradeNotesOf } from '../../upgrade-notes.ts'
import { needsToken } from '../../vm/cluster/userdata.ts'
import { unlessAborted } from '../../vm/machine/host/deadline.ts'
import type { Command } from '../command.ts'

const FILES_MAX = 1000

const FORMAT_NAMES: Readonly<Record<Format, string>> = {
  'cloud-config': 'a valid cloud-config',
  ignition: 'a valid Ignition config',
  butane: 'a valid Butane config',
  'container-linux': 'a valid Container Linux Config',
  script: 'a script; its commands are not checked',
  empty: 'empty, and configures nothing',
  unknown: 'of an unknown format',
}

/** Notes do not change the exit status. */
interface Verdict extends Findings {
  file: string
  upgradeNotes: Finding[]
}

export const validateCommand: Command = {
  name: 'validate',
  summary: 'check user-data as a machine does: cloud-config, Ignition, Butane or a script',
  usage: 'FILE... [--files-dir DIR] [--json]',
  flags: {
    'files-dir': {
      type: 'string',
      value: 'DIR',
      help: 'folder of the local files that a Butane config refers to',
    },
    json: { type: 'boolean', help: 'print the format and findings of each file as JSON' },
  },
  operands: { min: 1, max: FILES_MAX },
  completes: 'files',
  examples: [
    ['npm run orlop -- validate user-data', 'exits with 1 on any error or warning'],
    ['npm run orlop -- validate - < config.bu', 'reads the standard input'],
  ],
  async run(parsed, context) {
    const verdicts: Verdict[] = []
    for (const file of parsed.operands) {
      const verdict = await unlessAborted(judge(file, parsed.text('files-dir')), context.signal)
      verdicts.push(verdict)
      if (!parsed.set('json')) for (const line of describe(verdict)) context.print(printable(line))
      if (verdict.findings.some(({ message }) => needsToken(message)))
        context.progress.note('`npm start` fills in that token itself; other ways to start a machine do not.')
      if (verdict.findings.some(({ message }) => message.includes('<secret>')))
        context.progress.note('`npm start`, `orlop pxe` and Vagrant fill in that secret themselves.')
    }
    if (parsed.set('json')) context.print(JSON.stringify(verdicts))
    return verdicts.some(({ findings }) => findings.length > 0) ? 1 : 0
  },
}

async function judge(file: string, filesFolder: string | undefined): Promise<Verdict> {
  try {
    const userData =
      file === '-'
        ? await readStdin(USER_DATA_BYTES_MAX)
        : await readBounded(file, { bytesMax: USER_DATA_BYTES_MAX })
    const found = await readFindings(userData, file, filesFolder)
    return { file, ...found, upgradeNotes: upgradeNotesOf(textOf(userData)) }
  } catch (error) {
    const message = describeFailure(error)?.replace(`${file}: `, '')
    if (message === undefined) throw error
    return {
      file,
      format: 'unknown',
      findings: [{ severity: 'error', message, path: '', line: 0, column: 0 }],
      notes: [],
      upgradeNotes: [],
    }
  }
}

function textOf(userData: Uint8Array): string {
  const plain = new Unpacker(USER_DATA_BYTES_MAX).unpack(userData)
  return (typeof plain === 'string' ? Buffer.from(userData) : plain).toString()
}

/** Lines in the form `FILE:LINE:COLUMN:`, which editors follow. */
function describe({ file, format, findings, notes, upgradeNotes }: Verdict): string[] {
  const lines = sortFindings([...findings, ...notes, ...upgradeNotes]).map(
    ({ line, column, severity, message }) => {
      const place = [file, line, line && column].filter(part => part !== 0).join(':')
      return `${place}: ${severity}: ${message}`
    },
  )
  return findings.length === 0 ? [...lines, `${file}: ${FORMAT_NAMES[format]}`] : lines
}
