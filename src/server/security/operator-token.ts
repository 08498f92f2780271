import { createNodeCpu } from '../../io/platform/node/node-cpu.ts'
import { createNodeMac } from '../../io/platform/node/node-crypto.ts'
import { OPERATOR_PRINCIPAL } from '../../model/login.ts'
import { TokenSigner } from '../../security/authentication/token-signer.ts'

/** Token lifetime, long enough to tolerate some clock skew. */
const LIFETIME_S = 300

/** Signs a super user token with the cluster secret. Nodes always accept it, even before they have metadata. */
export function operatorToken(secret: Uint8Array, nowMs: number): Promise<string> {
  const signer = new TokenSigner({ cpu: createNodeCpu(), mac: createNodeMac() }, secret)
  const exp = Math.floor(nowMs / 1_000) + LIFETIME_S
  return Promise.resolve(signer.sign({ sub: OPERATOR_PRINCIPAL, exp }))
}
