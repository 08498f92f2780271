import type { Clock } from '../../base/clock.ts'
import type { Auth } from '../../client/common/auth.ts'
import { operatorToken } from '../../server/security/operator-token.ts'

/** Logs in as the holder of the cluster secret, who may do everything. */
export function operatorAuth(secret: Uint8Array, clock: Clock): Auth {
  return { token: () => operatorToken(secret, clock.wallMs()) }
}
