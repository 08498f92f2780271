// What both ends of a handshake check about the other: that it belongs to the same cluster, and that its release is not too old. All other
// code therefore takes the requests and fields of 0.6.0 for granted.
import { VltavaError } from '../../model/errors.ts'
import type { ClusterId } from '../../model/ids.ts'

/** A node's version of the API `raft-message` is the newest metadata version that it reads. */
const OLDEST_SUPPORTED = { release: '0.6.0', apiKey: 60, apiVersion: 40 } as const

/** Callers name their software freely, so only Vltava's own names are judged. */
const TOO_OLD_SOFTWARE = /^vltava(-client)?\/0\.[0-5]\./

interface Server {
  readonly nodeId: number
  readonly software: string
  readonly apiVersions: readonly { readonly key: number; readonly version: number }[]
}

/**
 * Judges by the API versions, because a node that demands a login hides its release.
 * @throws VltavaError UNSUPPORTED_VERSION
 */
export function checkServerRelease(
  { nodeId, software, apiVersions }: Server,
  url: string,
  remedy: string,
): void {
  const { apiKey, apiVersion } = OLDEST_SUPPORTED
  if (!apiVersions.some(({ key, version }) => key === apiKey && version >= apiVersion))
    throw tooOld(`Node ${nodeId} at ${url}`, software, remedy)
}

/**
 * The message does not name this node's own release, because the caller has not logged in yet (SEC-37).
 * @param nodeId null for a client
 * @throws VltavaError UNSUPPORTED_VERSION
 */
export function checkCallerRelease(software: string, nodeId: number | null): void {
  if (!TOO_OLD_SOFTWARE.test(software)) return
  throw nodeId === null
    ? tooOld('This client', software, 'Upgrade its package "vltava".')
    : tooOld(`Node ${nodeId}`, software, CLUSTER_REMEDY)
}

export const CLUSTER_REMEDY: string =
  'Stop every node of that release, and start them all on the new one, which cannot be undone. ' +
  'If the cluster still runs that release, you can avoid downtime: first roll to 0.6.0, and run "vltava cluster finalize".'

function tooOld(who: string, software: string, remedy: string): VltavaError {
  const release = TOO_OLD_SOFTWARE.test(software) ? software : `a release before ${OLDEST_SUPPORTED.release}`
  const detail = `${who} runs ${release}, but ${OLDEST_SUPPORTED.release} or later is needed. ${remedy}`
  return new VltavaError('UNSUPPORTED_VERSION', detail)
}

interface ClusterIdClaim {
  /** Names the client or node in the mismatch error, which both ends of the connection see. */
  readonly claimantName: string
  /** null if the cluster id is not known yet. */
  readonly clusterId: ClusterId | null
}

export function checkClusterId(one: ClusterIdClaim, other: ClusterIdClaim): void {
  if (one.clusterId === null || other.clusterId === null || one.clusterId === other.clusterId) return
  const detail =
    `${one.claimantName} belongs to cluster ${one.clusterId}, ${other.claimantName} to cluster ${other.clusterId}. Check the addresses; ` +
    'if both are right, one of the two has the data directory of another cluster.'
  throw new VltavaError('INCONSISTENT_CLUSTER_ID', detail)
}
