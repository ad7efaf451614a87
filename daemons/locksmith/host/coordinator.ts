import { constants } from 'node:fs'
import { type FileHandle, mkdir, open } from 'node:fs/promises'
import { dirname } from 'node:path'
import { UserError } from '#lib/errors.ts'
import { lockFile } from '#lib/host/flock.ts'
import type { CoordinatorState } from '../core/world.ts'

const FILE = '/run/update-engine/coordinator.conf'

/**
 * `Coordinator` manages the file through which programs that restart the machine for updates detect each other. Such a
 * program keeps the file locked until its process ends.
 */
export class Coordinator {
  readonly #file: FileHandle
  readonly #strategy: string

  private constructor(file: FileHandle, strategy: string) {
    this.#file = file
    this.#strategy = strategy
  }

  /** @throws UserError when another program restarts this machine */
  static async open(strategy: string, path = FILE): Promise<Coordinator> {
    await mkdir(dirname(path), { recursive: true })
    const file = await open(path, constants.O_RDWR | constants.O_CREAT, 0o644)
    if (!(await lockFile(file, 0, path))) {
      await file.close()
      throw new UserError(
        `${path} is locked: another program restarts this machine for updates`,
        'stop one of them',
      )
    }
    const coordinator = new Coordinator(file, strategy)
    await coordinator.tell('starting')
    return coordinator
  }

  async tell(state: CoordinatorState): Promise<void> {
    const text = `NAME=locksmithd\nSTRATEGY=${this.#strategy}\nSTATE=${state}\n`
    // Write in place, since a new file would not be locked. Shells that read it meanwhile see whole lines.
    await this.#file.write(text, 0)
    await this.#file.truncate(Buffer.byteLength(text))
  }

  async close(): Promise<void> {
    await this.#file.close()
  }
}
