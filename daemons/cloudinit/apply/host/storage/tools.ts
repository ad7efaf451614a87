import { UserError } from '#lib/errors.ts'
import { lstatIfThere } from '../files.ts'
import { complaint, locate, type Ran, type Target } from '../machine.ts'

/** `must` runs a program. @throws UserError that begins with `failure` */
export async function must(
  target: Target,
  failure: string,
  program: string,
  args: readonly string[],
  input?: string,
): Promise<Ran> {
  const ran = await target.run(program, args, input)
  if (ran.status !== 0) throw new UserError(`${failure}: ${complaint(ran)}`)
  return ran
}

/** `needTool` refuses a step on an image that lacks its program. */
export async function needTool(program: string, target: Target): Promise<void> {
  if ((await lstatIfThere(locate(target, `/usr/sbin/${program}`))) === undefined)
    throw new UserError(
      `this image has no ${program}`,
      'the variant minimal lacks the disk tools, so use the default image',
    )
}
