import { Failure } from '../io.ts'

/** `runDashboard` takes the place of the real one in the image. */
export function runDashboard(): never {
  throw new Failure(
    "the dashboard runs beside your browser; on your own computer run the npm package's fleetctl --tunnel ADDRESS dashboard",
  )
}
