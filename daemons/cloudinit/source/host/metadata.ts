import { data } from '../clouds/lookups.ts'
import { ec2Metadata } from '../clouds/quirks.ts'
import { EC2_LOGIN } from '../clouds/table.ts'
import { EC2_USER_DATA } from '../ec2.ts'
import { FETCH_TIMING, type FetchOptions } from './fetch.ts'
import { newReading, type Reading, readPart, readUserData, takeMetadata, warnerOf } from './reading.ts'
import { Service } from './service.ts'

/**
 * Asks a service in the manner of EC2 that a flag names. That may be any web server, so each path may be missing.
 *
 * @param base URL of the service, such as `http://169.254.169.254/`
 */
export async function readEc2(base: string, options: FetchOptions): Promise<Reading> {
  const service = new Service(
    { bases: [base.replace(/\/*$/, '/')], token: EC2_LOGIN, isLenient: true },
    { ...options, timing: { ...FETCH_TIMING, ...options.timing } },
  )
  const reading = newReading(base)
  await readUserData(reading, () => service.run(data(EC2_USER_DATA)))
  // A service that cannot be reached cannot be reached for the rest either.
  if (reading.isBroken) return reading
  const rest = await readPart(reading, () => service.run(ec2Metadata, warnerOf(reading)))
  if (rest === undefined) return reading
  takeMetadata(reading, rest.metadata)
  reading.problems.push(...rest.problems)
  return reading
}
