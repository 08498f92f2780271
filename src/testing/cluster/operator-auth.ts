import type { Clock } from '../../base/clock.ts'
import type { Auth } from '../../client/common/auth.ts'
import { operatorToken } from '../../server/security/operator-token.ts'

/** Authenticates with the cluster secret, which grants all permissions. */
export function operatorAuth(secret: Uint8Array, clock: Clock): Auth {
  return { token: () => operatorToken(secret, clock.wallMs()) }
}
