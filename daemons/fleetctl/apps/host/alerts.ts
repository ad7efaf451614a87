import type { Context } from '../../command.ts'
import type { Appd } from './appd.ts'

/** `alerts` runs the command of that name. */
export async function alerts(_context: Context, _appd: Appd): Promise<number> {
  return 1
}
