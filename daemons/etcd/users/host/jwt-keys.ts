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
