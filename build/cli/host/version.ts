import { ownOrlop } from '../../host/commit.ts'
import { describeOrlop } from '../../version.ts'
import type { Command } from '../command.ts'

export { PACKED_COMMIT } from '../../host/commit.ts'

export const versionCommand: Command = {
  name: 'version',
  summary: 'print the version of Orlop and its commit',
  usage: '[--json]',
  flags: { json: { type: 'boolean', help: 'print the version and the full commit as JSON' } },
  operands: { min: 0, max: 0 },
  examples: [['npm run orlop -- version', 'the same as --version and -v; include it in bug reports']],
  async run(parsed, { root, print }) {
    const orlop = ownOrlop(root)
    const { version, commitDate } = orlop
    const [commit = null, modified] = orlop.commit?.split('-') ?? []
    print(
      parsed.set('json')
        ? JSON.stringify({ version, commit, isModified: modified !== undefined, commitDate })
        : `orlop ${describeOrlop(orlop)}`,
    )
    return 0
  },
}

/** The commit of a checkout, a source archive or the npm package, with `-modified` when tracked files differ. */
export function findCommit(root: string): string | undefined {
  return ownOrlop(root).commit
}
