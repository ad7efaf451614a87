import { UserError } from '../errors.ts'

/** The APIs have separate keys, so a program is told which one to use. A guess could split a cluster in two. */
export type EtcdApi = 2 | 3

/**
 * `parseEtcdApi` reads the setting that chooses the API. An empty text means 2.
 *
 * @param setting its name as the user writes it, such as `--etcd-api`
 * @throws UserError
 */
export function parseEtcdApi(text: string, setting: string): EtcdApi {
  if (text === '' || text === '2') return 2
  if (text === '3') return 3
  throw new UserError(`invalid value ${JSON.stringify(text)} for ${setting}: use 2 or 3`)
}
