// Before a forced recovery restarts a cluster from one stopped node (ADR 68), this file finds out which other nodes still run, and whether
// the cluster was already recovered elsewhere. From that it derives the objections, for which the recovery is refused without --force.

import { VERSION } from '../../base/version.ts'
import { type ClusterImage, isStandbyNode } from '../../core/metadata/cluster-image.ts'
import { findLaterRecovery, type RunningNode } from '../../core/metadata/recovery/compare-copies.ts'
import { describeCopy } from '../../formats/protocol/cluster-admin.ts'
import { type LogIn, type OpenedConnection, openConnection } from '../../io/net/open-connection.ts'
import { Router } from '../../io/net/router.ts'
import { type TlsCredentials, tlsFailureCause } from '../../io/net/tls.ts'
import { toSecureUrl, withCredentials } from '../../io/net/transport.ts'
import { SupersededMarker } from '../../io/storage/directory/directory-identity.ts'
import { VltavaError } from '../../model/errors.ts'
import type { ClusterId, NodeId } from '../../model/ids.ts'
import type { NodeAddress } from '../../model/recovery.ts'
import type { Environment } from '../node-environment.ts'
import {
  laterRecoveryObjection,
  type Objection,
  stillRunningObjection,
  unaskedObjection,
} from './objections.ts'
import type { StoppedDirectory } from './stopped-directory.ts'

/** Resolves to the nodes that respond as members of the cluster. */
export type FindRunningNodes = (
  clusterId: ClusterId,
  nodes: readonly NodeAddress[],
) => Promise<readonly RunningNode[]>

export interface OtherNodes {
  /** All other voters and registered brokers, including standbys. Sorted. */
  readonly nodeIds: readonly NodeId[]
  readonly running: readonly RunningNode[]
  /** The number of the latest recovery that this node has missed; 0 if it knows of none. */
  readonly laterGeneration: number
  readonly objections: readonly Objection[]
}

export async function surveyOtherNodes(
  { environment, directory, nodeId }: StoppedDirectory,
  image: ClusterImage,
  findRunningNodes: FindRunningNodes | undefined,
): Promise<OtherNodes> {
  const urls = new Map(image.voters.map((voter) => [voter.nodeId, voter.url]))
  for (const { brokerId, url } of image.brokers.values()) urls.set(brokerId, url)
  urls.delete(nodeId)
  const nodeIds = [...urls.keys()].sort((a, b) => a - b)
  const addresses = nodeIds.flatMap((id) => (urls.get(id) ? [{ nodeId: id, url: urls.get(id)! }] : []))
  // A node that a recovered cluster has refused keeps that refusal in a file.
  const refusal = await new SupersededMarker(environment, directory.path).read(
    directory.recovery?.recoveryId ?? null,
  )
  const running = (await findRunningNodes?.(image.clusterId!, addresses)) ?? []
  const later = findLaterRecovery(image, refusal, running)
  // A recovery on a standby, which only copies the cluster, objects to the ordinary nodes that still run: it cannot tell whether they have
  // a majority. A recovery on a voter does not, because other survivors are expected to run without a majority.
  const oldNodes = running
    .map((node) => node.nodeId)
    .filter(
      (id) => isStandbyNode(image, nodeId) && !isStandbyNode(image, id) && !later?.servingNodes.includes(id),
    )
  const unasked = running
    .filter((node) => node.isUnasked && !oldNodes.includes(node.nodeId))
    .map((node) => node.nodeId)
  const objections = [
    ...(later === null ? [] : [laterRecoveryObjection(nodeId, later)]),
    ...(oldNodes.length === 0 ? [] : [stillRunningObjection(oldNodes)]),
    ...(unasked.length === 0 ? [] : [unaskedObjection(unasked)]),
  ]
  return { nodeIds, running, laterGeneration: later?.generation ?? 0, objections }
}

/** Enough for many round trips between regions. A lost region often drops packets, so every recovery may wait this long. */
const TIMEOUT_MS = 3_000

export interface Asker extends Pick<Environment, 'transport' | 'clock' | 'log'> {
  /** Prepares the login of one connection. Default: the connections are anonymous. */
  readonly prepareLogIn?: (() => Promise<LogIn>) | undefined
  /** If they are given, no login is sent without TLS, whatever address the node advertises. */
  readonly tls?: TlsCredentials | undefined
}

type Open = (logIn: LogIn | undefined) => Promise<OpenedConnection>

/**
 * Contacts the nodes in two steps. The hello, the first message of a connection, needs no credentials. Its response shows that the node
 * runs, and how many recoveries it has been through. A second connection then logs in, and asks for the node's copy: where its metadata and
 * its logs end.
 *
 * The nodes that cannot be reached, or belong to another cluster, are left out. A node's `copy` is a text if it could not be asked, and
 * says why. `isUnasked` means that even the hello failed, so that its recoveries are unknown too.
 */
export async function findRunningNodes(
  { transport: plain, clock, log, prepareLogIn, tls }: Asker,
  clusterId: ClusterId,
  nodes: readonly NodeAddress[],
): Promise<RunningNode[]> {
  const transport = tls === undefined ? plain : withCredentials(plain, () => tls)
  // The operator may not have named the CA. A hello sends no secret, and its response can only make the command refuse.
  const unverified = { ...tls, skipsVerification: true } as const
  const helloTransport = withCredentials(plain, () => unverified)
  const options = { clock, log, router: new Router(log), software: `vltava/${VERSION}`, clusterId }
  const ask = async ({ nodeId, url }: NodeAddress): Promise<RunningNode | null> => {
    const openAt =
      (url: string, transport: Asker['transport']): Open =>
      (logIn) =>
        openConnection({ ...options, transport, url, logIn, asPeer: null, timeoutMs: TIMEOUT_MS })
    try {
      // A node that demands a login responds to a hello that announces one.
      const { connection, helloResponse } = await openAt(url, helloTransport)(() => Promise.resolve())
      connection.close('NORMAL')
      if (helloResponse.clusterId !== clusterId) return null
      const copy = await askForCopy(
        openAt(tls === undefined ? url : toSecureUrl(url), transport),
        prepareLogIn,
      )
      return { nodeId, recoveryCount: helloResponse.recoveryCount ?? null, copy }
    } catch (error) {
      if (!(error instanceof VltavaError)) throw error
      if (error.code === 'UNSUPPORTED_VERSION') {
        const detail = `Node ${nodeId} at ${url} runs a release before 0.6.0, so it cannot be asked whether the cluster was recovered already. Stop it, and run this command again.`
        throw new VltavaError(error.code, detail, { cause: error })
      }
      // A server that demands a certificate is running all the same.
      const isTlsFailure = error.code === 'TLS_FAILED' || tlsFailureCause(error) !== null
      const isAbsent = !isTlsFailure && ['CONNECTION_FAILED', 'INCONSISTENT_CLUSTER_ID'].includes(error.code)
      return isAbsent ? null : { nodeId, recoveryCount: null, isUnasked: true, copy: failureText(error) }
    }
  }
  return (await Promise.all(nodes.map(ask))).filter((node) => node !== null)
}

async function askForCopy(open: Open, prepareLogIn: Asker['prepareLogIn']): Promise<RunningNode['copy']> {
  let opened: OpenedConnection | undefined
  try {
    opened = await open(await prepareLogIn?.())
    return (await opened.connection.request(describeCopy, {}, { timeoutMs: TIMEOUT_MS })).body
  } catch (error) {
    if (!(error instanceof VltavaError)) throw error
    return failureText(error)
  } finally {
    opened?.connection.close('NORMAL')
  }
}

function failureText({ message }: VltavaError): string {
  return `it runs, but could not be asked (${message.replace(/\.$/, '')})`
}
