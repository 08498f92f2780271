// SCRAM key derivation (RFC 5802, section 3) for client and server. As in Kafka, passwords are UTF-8 encoded without SASLprep.
import type { Hashing, HashName, Pbkdf2Params } from '../../base/cpu.ts'

export const SCRAM_HASHES = { 'SCRAM-SHA-256': 'SHA-256', 'SCRAM-SHA-512': 'SHA-512' } as const

/** PBKDF2 parameters for new credentials (Kafka's default), and for the fake ones of unknown users. */
export const NEW_CREDENTIAL_PARAMS = { iterations: 4_096, saltBytes: 24 } as const

export interface ScramKeys {
  /** Sufficient to authenticate, so the server never stores it. */
  readonly clientKey: Uint8Array
  readonly storedKey: Uint8Array
  readonly serverKey: Uint8Array
}

export async function keysFromSaltedPassword(
  hashing: Hashing,
  hash: HashName,
  saltedPassword: Uint8Array,
): Promise<ScramKeys> {
  const clientKey = await hashing.hmac(hash, saltedPassword, 'Client Key')
  const serverKey = await hashing.hmac(hash, saltedPassword, 'Server Key')
  return { clientKey, storedKey: await hashing.digest(hash, clientKey), serverKey }
}

export async function keysFromPassword(
  hashing: Hashing,
  hash: HashName,
  params: Pbkdf2Params & { readonly password: string },
): Promise<ScramKeys> {
  return keysFromSaltedPassword(hashing, hash, await hashing.stretch(hash, params.password, params))
}
