import { join } from 'node:path'
import { UserError } from '#lib/errors.ts'
import { replaceFile } from '#lib/host/durable.ts'
import { readIfThere } from '#lib/host/files.ts'
import { currentPace } from '../lib/pace.ts'
import { cleanCommit } from './history.ts'
import type { Outcome } from './outcome.ts'
import { alteringSetting, formatProofs, PROOFS, type Proofs, withOutcome } from './proofs.ts'

/** `readProofs` reads the record of a checkout. @throws UserError when it is damaged, as by a conflict of a merge */
export async function readProofs(root: string): Promise<Proofs> {
  const text = (await readIfThere(join(root, PROOFS)))?.toString() ?? '{}'
  try {
    return JSON.parse(text)
  } catch {
    throw new UserError(`${PROOFS} is not valid JSON`, `restore it with \`git checkout HEAD ${PROOFS}\``)
  }
}

/** `Recorder` saves the record after each long file, so that an interrupted run keeps what it has proved. */
export class Recorder {
  /** The reason why a long file's run was not recorded. */
  refusal: string | undefined
  readonly #root: string
  readonly #paths: readonly string[]
  readonly #commit: Promise<string | undefined>
  /** A later measurement would include the load of the tests themselves. */
  readonly #pace = Number(currentPace().toPrecision(2))
  #saved: Promise<void> = Promise.resolve()

  /** @param paths all long files of the checkout */
  constructor(root: string, paths: readonly string[]) {
    this.#root = root
    this.#paths = paths
    this.#commit = cleanCommit(root, PROOFS)
  }

  async add(outcome: Outcome): Promise<void> {
    if (!this.#paths.includes(outcome.name)) return
    // Two files may end at once, and each save reads the one before.
    this.#saved = this.#saved.then(() => this.#save(outcome))
    await this.#saved
  }

  async #save(outcome: Outcome): Promise<void> {
    const commit = await this.#commit
    const setting = alteringSetting(process.env)
    if (setting !== undefined) this.refusal = `${setting} is set`
    else if (commit === undefined) this.refusal = 'the checkout is not a clean clone'
    else if (commit !== (await cleanCommit(this.#root, PROOFS)))
      this.refusal = 'the checkout changed during the run'
    else {
      const at = `${new Date().toISOString().slice(0, 16)}Z`
      const run = { commit, at, seconds: Math.ceil(outcome.seconds), pace: this.#pace }
      const proofs = withOutcome(await readProofs(this.#root), outcome, run)
      await replaceFile(join(this.#root, PROOFS), formatProofs(proofs, this.#paths))
    }
  }
}
