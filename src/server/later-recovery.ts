// A forced recovery restarts a cluster from one node. It begins a new history, which refuses the data directories of the old one (ADR 68).
// This file has the part of the other nodes. They ask whether a recovery has happened, and join the recovered cluster. Before a recovery,
// they describe how much of the data they have.
//
// A standby is a node that copies the whole cluster. Its *point* is the set of offsets to which a recovery on it would take its logs back.

import type { BrokerNode } from '../broker/broker-node.ts'
import { PointFile } from '../broker/standby/point-file.ts'
import { isStandbyNode } from '../core/metadata/cluster-image.ts'
import type { RecoveryAnswer, Rejoin } from '../core/metadata/recovery/decide-rejoin.ts'
import { HistoryGate, type PeerHistory } from '../io/net/history-gate.ts'
import { openConnection } from '../io/net/open-connection.ts'
import { Router } from '../io/net/router.ts'
import type { FileDependencies } from '../io/storage/files/atomic-file.ts'
import { joinPath } from '../io/storage/files/file-system.ts'
import type { LogDirectory } from '../io/storage/log-directory.ts'
import { VltavaError } from '../model/errors.ts'
import { COPY_EPOCHS_MAX, type Copy, type LogEnd, type NodeAddress } from '../model/recovery.ts'
import type { NodeContext } from './node-context.ts'
import type { Environment } from './node-environment.ts'

/**
 * Asks a node whether the cluster was recovered without this one. The question is an ordinary handshake between peers, which a node of a
 * later recovery refuses. After a refusal, this node also asks whether it may rejoin as a standby, and is then told the new voters.
 * Resolves to null unless the node proves the cluster secret and belongs to a later recovery.
 * @param own this node's id, its cluster's id, and the last forced recovery that it belongs to
 */
export async function askForRecovery(
  { environment, incarnationId, secret, software, connectTimeoutMs: timeoutMs }: NodeContext,
  own: PeerHistory,
  { nodeId: expectedNodeId, url }: NodeAddress,
): Promise<RecoveryAnswer | null> {
  const { transport, clock, log, mac, random } = environment
  let answer: RecoveryAnswer | null = null
  const history = new HistoryGate({
    own: () => own,
    // An inquiry adopts no recovery. A node that has no history yet chooses one later, once it runs.
    adopt: () => Promise.resolve(),
    onSuperseded: async (refusal, askToRejoin) => {
      // The refusal counts even if the question about rejoining fails.
      answer = { ...refusal, voters: null }
      answer = { ...refusal, voters: await askToRejoin() }
    },
  })
  try {
    const { connection } = await openConnection({
      ...{ transport, clock, log, url, software, timeoutMs },
      router: new Router(log),
      clusterId: own.clusterId,
      asPeer: { nodeId: own.nodeId, incarnationId, expectedNodeId, secret, mac, random, history },
    })
    connection.close('NORMAL')
  } catch (error) {
    if (!(error instanceof VltavaError)) throw error
    if (answer === null)
      log.info('recovery-not-ruled-out', { peerId: expectedNodeId, url, reason: error.message })
  }
  return answer
}

/** Does what `vltava cluster recover --join` does, on a directory that has just been opened. */
export async function rejoinAsStandby(
  environment: Environment,
  directory: LogDirectory,
  { recoveryId, by, voters }: Rejoin,
): Promise<void> {
  // The node that answered is known to be in reach at this address, even if the voters advertise addresses that are not.
  const addresses = voters.map((voter) => (voter.nodeId === by.nodeId ? by : voter))
  const oldMetadataPath = await enterRecovery(environment, directory, { recoveryId, voters: addresses })
  environment.log.warn('rejoined-as-standby', {
    recoveryId,
    voters: voters.map(({ nodeId }) => nodeId),
    oldMetadataPath,
    reason: 'The cluster was recovered without this node, and now lists it as a standby.',
  })
}

/**
 * Lets a directory of the old history join the new one with its partition logs, by setting its old metadata aside and recording the
 * recovery's id. The metadata is renamed first. So after a crash, the directory is either still refused, or has nothing left of the old
 * quorum. The metadata log must not be open. Resolves to the new path of the old metadata; null if there was none.
 */
export async function enterRecovery(
  environment: Pick<FileDependencies, 'cpu'>,
  directory: LogDirectory,
  { recoveryId, voters }: { readonly recoveryId: string; readonly voters?: readonly NodeAddress[] },
): Promise<string | null> {
  const { fileSystem, path } = directory
  const oldMetadataPath = await oldMetadataPathOf(directory, recoveryId)
  await new PointFile(environment, directory).remove()
  if (oldMetadataPath !== null) await fileSystem.rename(joinPath(path, 'metadata'), oldMetadataPath)
  await fileSystem.syncDirectory(path)
  // `unsorted` says that the directory may have old logs which the new metadata does not assign to it. The broker sets those aside, and
  // does not delete them.
  await directory.setRecovery({ recoveryId, stage: 'unsorted', ...(voters && { voters }) })
  return oldMetadataPath
}

/** Where `enterRecovery` would move the metadata; null if the directory has none. */
export async function oldMetadataPathOf(
  { fileSystem, path }: LogDirectory,
  recoveryId: string,
): Promise<string | null> {
  if (!(await fileSystem.exists(joinPath(path, 'metadata')))) return null
  let unused = joinPath(path, `metadata.before-${recoveryId}`)
  while (await fileSystem.exists(unused)) unused += '+'
  return unused
}

/**
 * Describes this node's copy of the cluster's data: where its metadata and each of its logs end, or on a standby where its point is. Before
 * a forced recovery on another node, `vltava cluster recover` asks for this, to show whether a recovery here would keep more.
 */
export async function describeOwnCopy({ nodeId, roles }: NodeContext, pointFile: PointFile): Promise<Copy> {
  const { broker, controller } = roles
  const image = controller?.voter?.controller.image ?? null
  const metadata = {
    metadataOffset: image?.metadataOffset ?? null,
    lineage: controller?.voter?.controller.lineage,
  }
  // The file also serves a standby that has restarted without a controller, and so has opened no log.
  const point = await pointFile.read()
  if (point !== null) {
    const logs = point.partitions.map(({ topicId, partition, endOffset, lastEpoch }) => ({
      topicId,
      partition,
      endOffset,
      lastEpoch,
    }))
    return { ...metadata, isStandby: true, pointAtMs: point.atMs, logs }
  }
  const isStandby = image !== null && isStandbyNode(image, nodeId)
  return { ...metadata, isStandby, pointAtMs: null, logs: isStandby ? null : hostedLogEnds(broker) }
}

function hostedLogEnds(broker: BrokerNode | null): LogEnd[] | null {
  if (broker === null) return []
  if (!broker.registry.areStartupLogsOpen) return null
  return [...broker.registry.hostedPartitions].map(({ topicId, partition, log }) => ({
    topicId,
    partition,
    endOffset: log.logEndOffset,
    lastEpoch: log.logEndOffset > log.localLogStartOffset ? log.epochs.epochAt(log.logEndOffset - 1) : -1,
    epochs: log.epochs.entries.slice(-COPY_EPOCHS_MAX),
  }))
}
