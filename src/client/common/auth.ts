// The `auth` option, and the derivation of SCRAM credentials from a password.
import type { Hashing } from '../../base/cpu.ts'
import { type Random, randomBytes } from '../../base/random.ts'
import { keysFromPassword, NEW_CREDENTIAL_PARAMS, SCRAM_HASHES } from '../../io/net/scram-keys.ts'
import { VltavaError } from '../../model/errors.ts'
import type { ScramCredential, ScramMechanism } from '../../model/users.ts'
import type { Option } from './options.ts'

/** Authenticates with a user name and a password. */
export interface PasswordAuth {
  /** The name of the user. */
  readonly user: string
  /** Used for SCRAM; never sent to the broker. */
  readonly password: string
  /** Default: SCRAM-SHA-256. */
  readonly mechanism?: ScramMechanism | undefined
}

/** Authenticates with a token. */
export interface TokenAuth {
  /** A cluster-issued token or a JWT. A function is called for each new connection, and before the token expires. */
  readonly token: string | (() => string | Promise<string>)
}

/** The `auth` option of a client. */
export type Auth = PasswordAuth | TokenAuth

const isNonEmptyString = (value: unknown): boolean => typeof value === 'string' && value !== ''

function isAuth(value: unknown): boolean {
  if (typeof value !== 'object' || value === null) return false
  if ('token' in value)
    return (
      Object.keys(value).length === 1 && (isNonEmptyString(value.token) || typeof value.token === 'function')
    )
  const { user, password, mechanism, ...others } = value as PasswordAuth
  const isKnown = mechanism === undefined || Object.hasOwn(SCRAM_HASHES, mechanism)
  return isNonEmptyString(user) && isNonEmptyString(password) && isKnown && Object.keys(others).length === 0
}

export const AUTH_OPTION: Option<Auth | null> = {
  fallback: { value: null },
  allowed:
    '{ user, password } with two texts that are not empty and an optional mechanism (SCRAM-SHA-256, SCRAM-SHA-512), or { token } with a text or a function',
  check: (value) => value === null || isAuth(value),
  isSecret: true,
}

export function requireHashing(hashing: Hashing | null): Hashing {
  if (hashing !== null) return hashing
  throw new VltavaError(
    'INVALID_ARGUMENT',
    'A password needs crypto.subtle, which browsers give only to pages from https or localhost. Serve the page over https, or log in with a token.',
  )
}

/** Derives the salted credential that the cluster stores instead of the password. */
export async function makeScramCredential(
  environment: { readonly hashing: Hashing | null; readonly random: Random },
  params: { readonly mechanism: ScramMechanism; readonly password: string; readonly iterations?: number },
): Promise<ScramCredential> {
  const { mechanism, password, iterations = NEW_CREDENTIAL_PARAMS.iterations } = params
  const hashing = requireHashing(environment.hashing)
  const salt = randomBytes(environment.random, NEW_CREDENTIAL_PARAMS.saltBytes)
  const { storedKey, serverKey } = await keysFromPassword(hashing, SCRAM_HASHES[mechanism], {
    password,
    salt,
    iterations,
  })
  return { mechanism, iterations, salt, storedKey, serverKey }
}
