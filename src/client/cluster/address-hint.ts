import { tlsFailureCause } from '../../io/net/tls.ts'
import { toSecureUrl } from '../../io/net/tls-transport.ts'
import { toVltavaError, VltavaError } from '../../model/errors.ts'
import type { NodeId } from '../../model/ids.ts'

export interface BrokerAddress {
  readonly url: string
  /** The broker expected at the URL; null for a bootstrap server, which may be any broker. */
  readonly brokerId: NodeId | null
  readonly fenced?: boolean
  /** The named listener that the metadata came from. `isMissing` means that the broker has no listener of that name. */
  readonly listener?: { readonly name: string; readonly isMissing: boolean } | null
}

/**
 * Extends the error of a failed connection to a broker's advertised address by a hint, which names the setting to change. Call it only for
 * an address at which this client has never found the broker: one that worked before is not the cause. A fenced broker is probably just
 * down, so it gets no hint.
 *
 * A TLS failure at a `ws://` address is final, because the client and the broker disagree about TLS.
 * @param wasReached whether the client has found the broker at another address, such as a proxy's, where a retry may find it again
 */
export function withAddressHint(
  thrown: unknown,
  { url, brokerId, fenced, listener }: BrokerAddress,
  wasReached: boolean = false,
): unknown {
  const error = toVltavaError(thrown)
  const { code, message, cause } = error
  // An address such as localhost:7101 may also lead to a broker of another cluster.
  const isWrongAddress = code === 'CONNECTION_FAILED' || code === 'INCONSISTENT_CLUSTER_ID'
  if (!isWrongAddress || brokerId === null || fenced) return thrown
  const tlsFailure = tlsFailureCause(error)
  if (tlsFailure !== null && url !== toSecureUrl(url) && !wasReached) return tlsFailure
  const setting = listener ? `${listener.name} in its advertised.listeners` : 'its advertised.url'
  const hint = listener?.isMissing
    ? `has no listener ${listener.name}; add that to its listeners`
    : `advertises this address; if it is running, set ${setting} to one that this client can reach`
  return new VltavaError(code, `${message} Broker ${brokerId} ${hint}.`, { cause })
}
