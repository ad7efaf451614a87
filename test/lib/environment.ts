import type { Test } from 'tap'

/**
 * `useEnvironment` gives this process only these variables until the test ends. It changes `process.env` in place:
 * children inherit the real environment, so with a replaced object they would run the host's tools instead of fakes.
 */
export function useEnvironment(t: Pick<Test, 'teardown'>, variables: NodeJS.ProcessEnv): void {
  const before = { ...process.env }
  t.teardown(() => setEnvironment(before))
  setEnvironment(variables)
}

function setEnvironment(variables: NodeJS.ProcessEnv): void {
  for (const name of Object.keys(process.env)) delete process.env[name]
  Object.assign(process.env, variables)
}
