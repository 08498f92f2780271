// `vltava cluster recover`: a forced recovery, which restarts a cluster that has lost its quorum from the data directory of one stopped
// controller, the survivor (ADR 68). The survivor becomes the only voter, and whatever only the lost nodes had is given up. The steps are:
// 1. Mark the directory as `unfinished`, with the new recovery id.
// 2. On a standby, take the logs back to its point, unless `latest` is set. Clear the flags that would keep a log whose end may be lost
//    from leading.
// 3. Replace the metadata. In the new metadata the node is no standby, so a repetition from here on keeps the logs as they are.
// 4. Mark the directory as `unsorted`, which lets the node start. Its broker then assigns each old log, or sets it aside.
//
// A crash between two steps is harmless. The node does not start until the last step is done, and the command can be repeated on the old
// metadata as on the new.
//
// A standby is a node that copies the whole cluster, and its *point* is the latest set of offsets at which all its logs are consistent.
// An objection is a sign that the recovery would split the cluster or lose more than necessary. The generation of a recovery is its number
// among the cluster's recoveries.
import { PointFile } from '../../broker/standby/point-file.ts'
import { openStoredMetadata, type StoredMetadata } from '../../controller/stored-metadata.ts'
import { type ClusterImage, isStandbyNode } from '../../core/metadata/cluster-image.ts'
import { standbysWithout } from '../../core/metadata/decisions/decide-standby.ts'
import {
  type Assessment,
  assessSurvivor,
  isLedBySurvivor,
  type Survivor,
} from '../../core/metadata/recovery/assess-survivor.ts'
import {
  type Comparing,
  type CopyComparison,
  compareCopy,
  generationOfImage,
  sumOfLogEnds,
} from '../../core/metadata/recovery/compare-copies.ts'
import { recoverImage } from '../../core/metadata/recovery/recovered-image.ts'
import type { LogRewind, PartitionLoss } from '../../core/metadata/recovery/rewind-plan.ts'
import { VltavaError } from '../../model/errors.ts'
import {
  type ClusterId,
  type MetadataOffset,
  type NodeId,
  type PartitionKey,
  partitionKey,
  type TopicName,
} from '../../model/ids.ts'
import { COPY_EPOCHS_MAX, generationOf, type LogEnd } from '../../model/recovery.ts'
import { newRecoveryId } from './join-recovered-cluster.ts'
import { type Objection, objectionError } from './objections.ts'
import { type FindRunningNodes, type OtherNodes, surveyOtherNodes } from './other-nodes.ts'
import { planRecoveryToPoint, rewindLogs } from './rewind-logs.ts'
import {
  describeLogs,
  type OfflineEnvironment,
  openLocalLog,
  type StoppedDirectory,
  withStoppedDirectory,
} from './stopped-directory.ts'

export interface RecoverOptions {
  /** The absolute path of the data directory. */
  readonly path: string
  /** False for a dry run, which changes nothing on the disk. */
  readonly apply: boolean
  /** Other brokers that still have their disks, and that will join the recovered cluster. */
  readonly keptBrokers?: readonly NodeId[]
  /** For a standby: keep the records beyond its point, or recover without one. */
  readonly latest?: boolean | undefined
  /** Overrides the objections. A dry run only reports them. */
  readonly force?: boolean | undefined
  /** Default: no other node is asked. */
  readonly findRunningNodes?: FindRunningNodes | undefined
}

export interface StandbyRecovery {
  /** By the standby's wall clock; null with `latest`. */
  readonly pointAtMs: number | null
  readonly losses: readonly PartitionLoss[]
  readonly droppedTopics: readonly TopicName[]
  readonly runningNodes: readonly NodeId[]
  /** The nodes that the recovered cluster replaces. */
  readonly formerNodes: readonly NodeId[]
  /** Those among them that had a vote. Only they can rejoin as standbys and take the cluster back. */
  readonly formerVoters: readonly NodeId[]
  readonly otherStandbys: readonly NodeId[]
}

export interface RecoveryReport extends Assessment {
  readonly path: string
  readonly nodeId: NodeId
  readonly clusterId: ClusterId
  /** null in a dry run. */
  readonly recoveryId: string | null
  /** The end of the survivor's metadata. Of several survivors, the one with the highest term, and then offset, knows most. */
  readonly metadata: {
    readonly term: number
    readonly offset: MetadataOffset
    readonly changedAtMs: number | null
    readonly voters: readonly NodeId[]
    readonly userCount: number
    readonly aclCount: number
    readonly usesObjectStore: boolean
  }
  /** The backups that were running. They are not resumed. */
  readonly abandonedBackups: readonly string[]
  /** The reasons to refuse the recovery unless it is forced. */
  readonly objections: readonly Objection[]
  readonly isForced: boolean
  /**
   * The sum of the end offsets of the kept logs, except those of transaction state. Of two survivors, the one with the higher sum keeps
   * more.
   */
  readonly sumOfLogEnds: number
  /** One for each other node, except the kept brokers, whose logs are not given up. */
  readonly otherCopies: readonly CopyComparison[]
  /** Present if the node is a standby. */
  readonly standby?: StandbyRecovery
}

/**
 * @throws VltavaError INVALID_ARGUMENT (no data directory, an unknown broker), INVALID_REQUEST (in use, no metadata, no point, an objection),
 * STORAGE_ERROR (damaged metadata)
 */
export function recoverDirectory(
  given: OfflineEnvironment,
  options: RecoverOptions,
): Promise<RecoveryReport> {
  return withStoppedDirectory(given, options, async (stopped) => {
    const { environment, directory, nodeId } = stopped
    const { path, apply, force: isForced = false } = options
    const stored = await requireMetadata(stopped)
    const { image, term, voterDirectoryId } = stored
    const clusterId = image.clusterId!
    const others = await surveyOtherNodes(stopped, image, options.findRunningNodes)
    const [objection] = others.objections
    if (apply && !isForced && objection !== undefined) throw objectionError(objection)
    const { survivor, rewinds, logEnds, standby } = await describeSurvivor(
      stopped,
      { image, others },
      options,
    )
    const assessment = assessSurvivor(survivor)
    // `laterGeneration` is that of the latest recovery that this node has missed, and 0 if it knows of none.
    const generation =
      Math.max(generationOf(directory.recovery?.recoveryId ?? null), others.laterGeneration) + 1
    // Count the recoveries that this node's metadata does not know. An interrupted attempt on this node counts too, because it may have
    // overridden a later recovery's refusal of this node, which is no longer stored.
    const missedRecoveries = generation - 1 - generationOfImage(image)
    const recoveryId = newRecoveryId(environment, clusterId, generation)
    const { directoryId, lastBrokerEpoch } = directory
    const identity = { recoveryId, directoryId, voterDirectoryId, term, lastBrokerEpoch }
    const wallMs = environment.clock.wallMs()
    // This only computes the new metadata. Its offset, term and leader epochs skip ahead, and further for each missed recovery.
    const state = recoverImage(
      { ...survivor, ...identity, wallMs, missedRecoveries },
      assessment,
      environment.random,
    )
    if (apply) {
      await directory.setRecovery({ recoveryId, stage: 'unfinished' })
      if (survivor.isAtPoint) await rewindLogs(stopped, state.image, rewinds)
      else await acceptLogEnds(stopped, stored, assessment)
      await stored.replace(state)
      await new PointFile(environment, directory).remove()
      await directory.setRecovery({ recoveryId, stage: 'unsorted' })
    }
    return {
      path,
      nodeId,
      clusterId,
      recoveryId: apply ? recoveryId : null,
      metadata: {
        term: stored.lastTerm,
        offset: image.metadataOffset,
        changedAtMs: stored.changedAtMs,
        voters: image.voters.map((voter) => voter.nodeId),
        userCount: image.users.size,
        aclCount: image.acls.size,
        usesObjectStore: image.objectStoreId !== null,
      },
      abandonedBackups: [...image.backups.keys()].filter((backupId) => !state.image.backups.has(backupId)),
      ...assessment,
      // A broker epoch is the metadata offset of the broker's registration, so a higher one proves that the metadata went on.
      isProvenStale: assessment.isProvenStale || (lastBrokerEpoch ?? 0) > image.metadataOffset,
      objections: others.objections,
      isForced,
      ...compareWithOthers(
        { image, logs: logEnds, lineage: stored.lineage, isAtPoint: survivor.isAtPoint },
        others,
        survivor.keptBrokers,
      ),
      ...(standby && { standby }),
    }
  })
}

interface DescribedSurvivor {
  readonly survivor: Survivor
  readonly rewinds: readonly LogRewind[]
  readonly logEnds: readonly LogEnd[]
  readonly standby?: StandbyRecovery
}

/**
 * The metadata and the logs that the recovered cluster starts with. A standby goes back to its point, unless `latest` is set. Any other
 * survivor keeps its logs as they are.
 */
async function describeSurvivor(
  stopped: StoppedDirectory,
  { image, others }: { readonly image: ClusterImage; readonly others: OtherNodes },
  { keptBrokers = [], latest = false }: RecoverOptions,
): Promise<DescribedSurvivor> {
  const { directory, nodeId } = stopped
  const asItIs = async (): Promise<DescribedSurvivor> => {
    const epochs = new Map<PartitionKey, LogEnd['epochs']>()
    const logs = await describeLogs(directory, image, (log) => {
      epochs.set(partitionKey(log.topicId, log.partition), log.epochs.entries.slice(-COPY_EPOCHS_MAX))
    })
    const logEnds = logs.map((log) => ({
      ...log,
      endOffset: log.endOffset ?? 0,
      lastEpoch: log.lastLeaderEpoch,
      epochs: epochs.get(partitionKey(log.topicId, log.partition)),
    }))
    return { survivor: { nodeId, image, logs, keptBrokers }, rewinds: [], logEnds }
  }
  if (!isStandbyNode(image, nodeId)) return await asItIs()
  if (keptBrokers.length > 0 && !latest)
    throw new VltavaError(
      'INVALID_ARGUMENT',
      'The logs of other brokers do not end at the consistent point of this standby. Leave out --keep-brokers, or add --latest.',
    )
  const isOrdinary = (id: NodeId): boolean => !isStandbyNode(image, id)
  const nodes = {
    runningNodes: others.running.map((node) => node.nodeId).filter(isOrdinary),
    formerNodes: others.nodeIds.filter(isOrdinary),
    formerVoters: others.nodeIds.filter((id) => image.voters.some((voter) => voter.nodeId === id)),
    otherStandbys: standbysWithout(image, nodeId).nodeIds,
  }
  if (latest)
    return { ...(await asItIs()), standby: { pointAtMs: null, losses: [], droppedTopics: [], ...nodes } }
  const { point, losses, droppedTopics, rewinds, ...plan } = await planRecoveryToPoint(stopped, image)
  return {
    survivor: { nodeId, image: plan.image, logs: plan.logs, keptBrokers, isAtPoint: true },
    rewinds,
    logEnds: point.partitions,
    standby: { pointAtMs: point.atMs, losses, droppedTopics, ...nodes },
  }
}

/** Only running nodes can be compared. `own.lineage` summarizes the metadata log, so that two nodes' histories can be compared. */
function compareWithOthers(
  own: Comparing,
  { nodeIds, running }: OtherNodes,
  keptBrokers: readonly NodeId[],
): Pick<RecoveryReport, 'sumOfLogEnds' | 'otherCopies'> {
  const otherCopies = nodeIds
    .filter((id) => !keptBrokers.includes(id))
    .map((id) =>
      compareCopy(
        own,
        id,
        running.find((node) => node.nodeId === id),
      ),
    )
  return { sumOfLogEnds: sumOfLogEnds(own), otherCopies }
}

async function requireMetadata({
  environment,
  directory,
  nodeId,
}: StoppedDirectory): Promise<StoredMetadata> {
  const stored = await openStoredMetadata(environment, directory)
  if (stored === null)
    throw new VltavaError(
      'INVALID_REQUEST',
      `${directory.path} has no metadata: node ${nodeId} is a broker only, or has lost or never received it. Recover a ` +
        'surviving controller instead, and then bring this node back with --join. If no controller has survived, restore a ' +
        'backup into a new cluster.',
    )
  directory.expectClusterId(stored.image.clusterId!)
  return stored
}

/**
 * Clears the flag that says that a log may have lost its last records. The broker would report such a log as offline, which would take the
 * partition's only replica away.
 */
async function acceptLogEnds(
  { directory }: StoppedDirectory,
  { image }: StoredMetadata,
  { topics }: Assessment,
): Promise<void> {
  for (const { topicId, partitions } of topics)
    for (const { partition, outcome } of partitions.filter(isLedBySurvivor)) {
      if (outcome === 'in-sync') continue
      const log = await openLocalLog(directory, image, { topicId, partition })
      if (log?.health.mayHaveLostLastRecords === true) await log.health.clearLostRecordsFlag()
      await directory.closePartition({ topicId, partition })
    }
}
