// SCRAM users as stored in the metadata: derived keys, never the password (RFC 5802, section 3).
import { bytes, integer, list, oneOf, type Schema, struct, text } from '../base/schema.ts'
import type { MetadataOffset } from './ids.ts'
import {
  SCRAM_ITERATIONS_MAX,
  SCRAM_ITERATIONS_MIN,
  SCRAM_SALT_MAX_BYTES,
  USER_NAME_MAX_CHARACTERS,
} from './limits.ts'
import { ANONYMOUS_PRINCIPAL, nameValidationError } from './login.ts'

export const SCRAM_MECHANISMS = ['SCRAM-SHA-256', 'SCRAM-SHA-512'] as const
export type ScramMechanism = (typeof SCRAM_MECHANISMS)[number]

/** The key length for each mechanism, which is the digest size of its hash. */
export const SCRAM_KEY_BYTES: Readonly<Record<ScramMechanism, number>> = {
  'SCRAM-SHA-256': 32,
  'SCRAM-SHA-512': 64,
}

/** Never sent to clients: it allows offline password guessing and impersonating the server (SEC-36). */
export interface ScramCredential {
  readonly mechanism: ScramMechanism
  readonly iterations: number
  readonly salt: Uint8Array
  readonly storedKey: Uint8Array
  readonly serverKey: Uint8Array
}

export interface User {
  /** The user name, without the `User:` prefix. */
  readonly name: string
  /** At least one, and at most one for each mechanism. */
  readonly credentials: readonly ScramCredential[]
  /** Tells the user from an earlier one of the same name. Absent if a snapshot without it was loaded since. */
  readonly createdAtOffset?: MetadataOffset | undefined
}

/** The non-secret part of a user, which clients may list. */
export interface UserListing {
  readonly name: string
  readonly credentials: readonly Pick<ScramCredential, 'mechanism' | 'iterations'>[]
}

export function toUserListing({ name, credentials }: User): UserListing {
  return { name, credentials: credentials.map(({ mechanism, iterations }) => ({ mechanism, iterations })) }
}

export const userNameSchema = text(USER_NAME_MAX_CHARACTERS)
export const scramMechanismSchema = oneOf(SCRAM_MECHANISMS)

export const credentialsSchema: Schema<readonly ScramCredential[]> = list(
  struct({
    /** The SCRAM mechanism, which determines the hash function. */
    mechanism: scramMechanismSchema,
    /** The rounds of PBKDF2. */
    iterations: integer(0, 2 ** 31 - 1),
    /** Random bytes. The salt and both keys are empty in responses to clients. */
    salt: bytes(0, SCRAM_SALT_MAX_BYTES),
    /** StoredKey of RFC 5802. */
    storedKey: bytes(0, 64),
    /** ServerKey of RFC 5802. */
    serverKey: bytes(0, 64),
  }),
  SCRAM_MECHANISMS.length,
)

export function userNameValidationError(name: string): string | null {
  if (name === '*' || `User:${name}` === ANONYMOUS_PRINCIPAL) {
    return `The user name ${name} has a meaning of its own in rules. Choose another.`
  }
  if (name.startsWith('User:')) return 'A user name has no "User:" in front; only principals in rules have.'
  return nameValidationError('A user name', name, USER_NAME_MAX_CHARACTERS)
}

export function credentialValidationError(credential: ScramCredential): string | null {
  const { mechanism, iterations, salt, storedKey, serverKey } = credential
  if (iterations < SCRAM_ITERATIONS_MIN || iterations > SCRAM_ITERATIONS_MAX) {
    return `A credential has ${SCRAM_ITERATIONS_MIN} to ${SCRAM_ITERATIONS_MAX} iterations, got ${iterations}.`
  }
  if (salt.length === 0 || salt.length > SCRAM_SALT_MAX_BYTES) {
    return `A salt has 1 to ${SCRAM_SALT_MAX_BYTES} bytes, got ${salt.length}.`
  }
  const keyBytes = SCRAM_KEY_BYTES[mechanism]
  if (storedKey.length === keyBytes && serverKey.length === keyBytes) return null
  return `The keys of ${mechanism} have ${keyBytes} bytes, got ${storedKey.length} and ${serverKey.length}.`
}
