import { runTool as run } from '#lib/host/run.ts'

export { type Ended, tryTool } from '#lib/host/run.ts'

/** `runTool` is that of `#lib/host/run.ts`, with the input as its third parameter. */
export async function runTool(program: string, args: readonly string[], input?: string): Promise<Buffer> {
  return await run(program, args, { input })
}
