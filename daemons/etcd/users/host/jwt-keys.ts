import { errorCode, UserError } from '#lib/errors.ts'
import { readBounded } from '#lib/host/text.ts'
import { Jwt } from '../jwt.ts'
import { makeSigner } from '../signer.ts'
import type { TokenSettings } from '../token-settings.ts'

/** `loadJwt` reads the keys that `--auth-token` names; undefined for simple tokens. @throws UserError */
export async function loadJwt(settings: TokenSettings): Promise<Jwt | undefined> {
  if (settings.type === 'simple') return undefined
  const publicKey = await readKeyFile('pub-key', settings.publicKeyFile)
  const privateKey = await readKeyFile('priv-key', settings.privateKeyFile)
  return new Jwt(makeSigner(settings.method, { publicKey, privateKey }), settings.ttlMs)
}

/**
 * `loadJwtOrRefuse` lets a member start with an unusable `--auth-token`, as the releases without v3 did. The member then
 * issues and accepts no token. It does not fall back to simple tokens, which the operator has turned off.
 *
 * @param problem why the flag's value is invalid, if it is
 */
export async function loadJwtOrRefuse(
  settings: TokenSettings,
  problem: string | undefined,
  warn: (line: string) => void,
): Promise<Jwt | undefined> {
  const refuse = (why: string): Jwt => {
    warn(`${why}; this member refuses the logins and tokens of v3's users`)
    return new Jwt({ method: '', sign: undefined, verify: () => false }, 0)
  }
  if (problem !== undefined) return refuse(problem)
  try {
    return await loadJwt(settings)
  } catch (error) {
    if (!(error instanceof UserError)) throw error
    return refuse(error.message)
  }
}

async function readKeyFile(option: string, path: string): Promise<Buffer | undefined> {
  if (path === '') return undefined
  try {
    return await readBounded(path)
  } catch (error) {
    const reason = errorCode(error)
    if (reason === undefined) throw error
    throw new UserError(`--auth-token: cannot read ${option} ${path} (${reason}); check its path and mode`)
  }
}
