// A broker's entry point for restores from a backup: it handles their requests, and reports their progress and problems. The
// `RestoreRunner` does this broker's share of each restore.
//
// A restore can leave a topic's records in the object store, where they are read "in place". The `HistoryDownloader` brings such records to
// the replicas once an operator asks for it. A pin is an object that keeps a backup from deletion while a restore reads it.
//
// A downloaded partition is finished once its ISR has the records. The restore is complete only when the replicas outside the ISR, other
// than observers, have caught up too. These are its *awaited replicas*.
import { settledWithin } from '../../../base/async/waiting.ts'
import { groupBy } from '../../../base/collections.ts'
import { byteSize, operand } from '../../../base/display.ts'
import { type ClusterImage, isBrokerActive } from '../../../core/metadata/cluster-image.ts'
import { minIsrOf } from '../../../core/metadata/eligible-replicas.ts'
import { awaitedReplicas, restoringPartitions } from '../../../core/metadata/object-storage/decide-restore.ts'
import { type InPlaceTopic, inPlaceTopics } from '../../../core/metadata/object-storage/in-place-history.ts'
import type { ResponseOf } from '../../../formats/protocol/api.ts'
import {
  checkRestoreSource,
  reportRestores,
  restoreGroupProgress,
  restoreTimers,
} from '../../../formats/protocol/peer/restores.ts'
import {
  cancelRestore,
  downloadHistory,
  IN_PLACE_TOPICS_MAX,
  type InPlaceReport,
  listRestores,
  type RestoreReport,
  startRestore,
} from '../../../formats/protocol/restores.ts'
import type { NodeId } from '../../../model/ids.ts'
import {
  isRestoreRunning,
  RESTORE_MESSAGE_MAX_CHARACTERS,
  type RestoreState,
} from '../../../model/object-storage/restore-state.ts'
import type { NodeFinding } from '../../../model/problems.ts'
import { ACTIONS } from '../../../security/acl/actions.ts'
import { type AuthorizingRouter, perRequest } from '../../../security/acl/native-policy.ts'
import { PolledCalls } from '../../feature/polled-calls.ts'
import type { StoreContext } from '../common/store-context.ts'
import { HistoryDownloader, type LocalDownload } from './history-downloader.ts'
import { catalogAt, commitInPlaceChange, commitRestoreChange, removePins } from './restore-access.ts'
import { activeBrokerIds } from './restore-disks.ts'
import { labelOf, RestoreRunner } from './restore-runner.ts'
import { beginRestore } from './restore-start.ts'
import { storeProgress } from './topic-progress.ts'

/** The most restores that start at once. Each has the metadata of its backup in memory meanwhile. */
const CONCURRENT_STARTS_MAX = 4
/** How long a response waits for a broker or a store that it can do without. */
const OPTIONAL_WAIT_MS = 1_000

/** What one broker reports about the restores in progress. */
type BrokerReport = ResponseOf<typeof reportRestores>

type BrokerReports = BrokerReport['restores']

export class RestoreManager {
  readonly #context: StoreContext
  readonly #runner: RestoreRunner
  readonly #downloader: HistoryDownloader

  constructor(context: StoreContext) {
    this.#context = context
    this.#runner = new RestoreRunner(context)
    this.#downloader = new HistoryDownloader(context)
  }

  onImage(): void {
    this.#runner.onImage()
    this.#downloader.onImage()
  }

  addHandlers(router: AuthorizingRouter): void {
    const context = this.#context
    // A start can outlast its request. `poll` resolves to null while the start runs, and an equal request joins the same start.
    const starts = new PolledCalls<string>(context, 'restore-start', CONCURRENT_STARTS_MAX)
    // A restore reads any topic of a backup with the brokers' access to the store, and can add users and ACLs. So it needs `alter` on the
    // cluster. Listing restores needs the same, because the list names topics and stores.
    router.handle(startRestore, perRequest(ACTIONS.alterCluster), async ({ body }, permissions) => ({
      body: { result: await starts.poll(body, () => beginRestore(context, body, permissions)) },
    }))
    router.handle(listRestores, perRequest(ACTIONS.alterCluster), async ({ body }) => ({
      body: await this.#list(body.topic),
    }))
    router.handle(cancelRestore, perRequest(ACTIONS.alterCluster), async ({ body }) => ({
      body: await this.#cancel(body.restoreId),
    }))
    // Another broker asks whether this one can read the backup. Like every handler here without a permission, it serves only other nodes.
    router.handle(checkRestoreSource, async ({ body }) => {
      await catalogAt(context, body.url).readManifest(body)
      // `restoresTopicState` says that this release, when it restores a single topic, brings back its timers and erases again the keys that
      // were erased since the backup. A restore that may need either is refused if a broker leaves the flag out.
      return { body: { hasStore: context.stores.own !== null, restoresTopicState: true } }
    })
    router.handle(reportRestores, () => ({ body: this.#report() }))
    // Stores in the metadata whether the operator wants the topic's records downloaded or kept in place.
    router.handle(downloadHistory, perRequest(ACTIONS.alterCluster), async ({ body }) => {
      await commitInPlaceChange(context, { type: 'choose', ...body })
      return { body: {} }
    })
    // As a group's coordinator, this broker stores its offsets or queue state for a topic that a restore is about to create.
    router.handle(restoreGroupProgress, async ({ body }) => {
      await storeProgress(context, body)
      return { body: {} }
    })
    // Likewise, as a leader of the timers topic, it stores such a topic's timers (delayed records and schedules), which are the payload.
    router.handle(restoreTimers, async ({ body, payload }) => {
      await context.timers.restoreTimers(body, payload)
      return { body: {} }
    })
  }

  /** This broker's part in each running restore. */
  get localProgress(): BrokerReports {
    return [...this.#context.image().restores.values()].filter(isRestoreRunning).map((restore) => {
      const { restoreId } = restore
      const { finishedBytes, problem: failure } = this.#runner.progress(restoreId)
      const problem = failure ?? this.#sidelinedReplica(restore)
      return { restoreId, finishedBytes, problem: problem?.slice(0, RESTORE_MESSAGE_MAX_CHARACTERS) ?? null }
    })
  }

  *problems(): Iterable<NodeFinding> {
    for (const { restoreId, problem } of this.localProgress) {
      yield restoreRunning(restoreId)
      if (problem !== null) yield restoreStalled(problem)
    }
    yield* this.inPlaceTopics.map(historyInPlace)
    for (const download of this.#downloader.downloads)
      if (download.problem !== null) yield downloadStalled(this.#context.nodeId, download)
  }

  get inPlaceTopics(): readonly InPlaceTopic[] {
    return this.#downloader.inPlaceTopics
  }

  /**
   * A broker is *sidelined* while its disk is much worse than those of the others. It does not join the ISRs, so a restore waits for it as
   * for one that is down.
   */
  #sidelinedReplica(restore: RestoreState): string | null {
    const { nodeId, image, vitals } = this.#context
    const own =
      vitals.sidelined !== null &&
      awaitedReplicas(image(), restore).find(({ brokerId }) => brokerId === nodeId)
    return own ? awaitedBroker(own, 'sidelined. Repair its disk') : null
  }

  #report(): BrokerReport {
    const spareBytes = this.#context.directory.spareBytes
    const downloads = this.#downloader.downloads.slice(0, IN_PLACE_TOPICS_MAX)
    return {
      restores: this.localProgress,
      ...(spareBytes !== null && { spareBytes }),
      downloads: downloads.map(({ topic: { topicId }, remainingBytes, problem }) => ({
        topicId,
        remainingBytes,
        problem:
          problem && `Broker ${this.#context.nodeId}: ${problem}`.slice(0, RESTORE_MESSAGE_MAX_CHARACTERS),
      })),
    }
  }

  async #list(topicName: string | undefined): Promise<ResponseOf<typeof listRestores>> {
    const { freshImage, peers, environment } = this.#context
    const image = await freshImage()
    const restores = [...image.restores.values()]
    const inPlace = inPlaceTopics(image)
      .filter(({ topic }) => topicName === undefined || topic.name === topicName)
      .slice(0, IN_PLACE_TOPICS_MAX)
    const isBusy = restores.some(isRestoreRunning) || inPlace.some(({ state }) => state === 'downloading')
    const reports: BrokerReport[] = []
    const requests = (isBusy ? activeBrokerIds(image) : []).map(async (brokerId, i) => {
      reports[i] = (await peers.toBroker(brokerId, reportRestores, {}, { timeoutMs: OPTIONAL_WAIT_MS })).body
    })
    await settledWithin(environment.clock, requests, OPTIONAL_WAIT_MS)
    const progress = reports.flatMap((report) => report.restores)
    const downloads = groupBy(
      reports.flatMap((report) => report.downloads ?? []),
      ({ topicId }) => topicId,
    )
    return {
      restores: restores.map((restore) => describe(image, restore, progress)),
      metadataOffset: image.metadataOffset,
      inPlace: inPlace.map((each) => describeInPlace(image, each, downloads.get(each.topic.topicId) ?? [])),
    }
  }

  /** Cancels even if the pin that protects the backup cannot be removed, because a store that is gone is one reason to cancel. */
  async #cancel(restoreId: string): Promise<ResponseOf<typeof cancelRestore>> {
    const context = this.#context
    await commitRestoreChange(context, restoreId, { type: 'cancel' })
    const restore = context.image().restores.get(restoreId)
    // `isPinned` means that the pin may still be there. The controller refuses an unknown id, so a missing restore has just been dropped
    // to make room for a new one, or this broker's metadata lags. Without the restore's state, its pin cannot be found to remove it.
    if (restore === undefined) return { isPinned: true }
    let isPinned = true
    const removal = removePins(context, restore).then((isRemoved) => {
      isPinned = !isRemoved
    })
    await settledWithin(context.environment.clock, [removal], OPTIONAL_WAIT_MS)
    return { isPinned }
  }
}

/** Combines a restore's state in the metadata with the progress and the problems that the brokers report. */
function describe(image: ClusterImage, restore: RestoreState, all: BrokerReports): RestoreReport {
  const { restoreId, status, sizeBytes } = restore
  if (!isRestoreRunning(restore))
    return {
      restore,
      downloadingPartitionCount: 0,
      finishedBytes: status === 'complete' ? sizeBytes : 0,
      problem: null,
    }
  const reports = all.filter((report) => report.restoreId === restoreId)
  const unfinished = restoringPartitions(image, restoreId)
  // A broker's `finishedBytes` covers only the unfinished partitions that it leads. The result's `finishedBytes` covers the whole restore:
  // it is the total size less what those partitions still lack.
  const remainingBytes =
    unfinished.reduce((sum, { remoteLog }) => sum + remoteLog.range.sizeBytes, 0) -
    reports.reduce((sum, { finishedBytes }) => sum + finishedBytes, 0)
  // A partition cannot finish without a leader. One that is downloaded to its replicas also needs enough of them in sync.
  const blocked = unfinished.find(
    ({ topic, partition, source }) =>
      partition.leader === null || (source.download && partition.isr.length < minIsrOf(topic, partition)),
  )
  const outage =
    blocked && `${labelOf(blocked)} has too few in-sync replicas. \`vltava cluster health\` shows why.`
  return {
    restore,
    downloadingPartitionCount: unfinished.filter(({ source }) => source.download).length,
    finishedBytes: status === 'creating' ? 0 : Math.max(0, sizeBytes - Math.max(0, remainingBytes)),
    problem:
      reports.find(({ problem }) => problem !== null)?.problem ??
      outage ??
      downBroker(image, awaitedReplicas(image, restore)),
  }
}

function describeInPlace(
  image: ClusterImage,
  { topic, partitions, sizeBytes, state }: InPlaceTopic,
  reports: NonNullable<BrokerReport['downloads']>,
): InPlaceReport {
  const replicas = partitions.flatMap((partition) =>
    partition.replicas.map((brokerId) => ({ topic, partition, brokerId })),
  )
  const problem = reports.find((report) => report.problem !== null)?.problem ?? downBroker(image, replicas)
  return {
    topic: topic.name,
    state,
    partitionCount: partitions.length,
    sizeBytes,
    remainingBytes: reports.reduce((sum, { remainingBytes }) => sum + remainingBytes, 0),
    problem: state === 'downloading' ? problem : null,
  }
}

function downBroker({ brokers }: ClusterImage, replicas: ReturnType<typeof awaitedReplicas>): string | null {
  const down = replicas.find(({ brokerId }) => !isBrokerActive(brokers.get(brokerId)))
  return down === undefined ? null : awaitedBroker(down, 'down. Start it')
}

function awaitedBroker(replica: ReturnType<typeof awaitedReplicas>[number], stateAndRemedy: string): string {
  return `${labelOf(replica)} has a replica on broker ${replica.brokerId}, which is ${stateAndRemedy}, or move its replicas with \`vltava broker drain ${replica.brokerId}\`.`
}

/**
 * Reports an unfinished restore. Its partitions have leaders and full ISRs, so nothing else shows that the cluster depends on the backup.
 */
function restoreRunning(restoreId: string): NodeFinding {
  return {
    code: 'restore-running',
    message: `Restore ${restoreId} has not finished, so some records are only in its backup`,
    advice: 'Wait, and keep the backup until the restore is complete.',
    command: 'restore --status',
  }
}

/** `mayNameAnything` restricts who may read a finding, because its text quotes an error that may name any topic or group. */
function restoreStalled(problem: string): NodeFinding {
  return {
    code: 'restore-stalled',
    message: `A restore cannot go on: ${problem}`,
    advice: 'Fix the cause. The restore then continues by itself.',
    command: 'restore --status',
    mayNameAnything: true,
  }
}

/**
 * Reports a topic with records in place. `state` is the operator's choice, `kept` or `downloading`, or else `left` if nobody has chosen.
 */
function historyInPlace({ topic: { name }, sizeBytes, state }: InPlaceTopic): NodeFinding {
  const message = `Topic ${name} is not tiered, but ${byteSize(sizeBytes)} of its restored records are only in the object store`
  const finding = {
    code: 'history-in-place',
    topics: [name],
    command: `topic download ${operand(name)}`,
  } as const
  if (state === 'kept')
    return {
      ...finding,
      severity: 'notice',
      message: `${message}, as requested`,
      advice: 'You can download them at any time.',
    }
  if (state === 'downloading')
    return {
      ...finding,
      message: `${message} until every replica has downloaded them`,
      advice: 'Wait for the download.',
    }
  return {
    ...finding,
    message,
    advice:
      'Download them to the replicas; the topic stays available. To keep them in the object store, add --cancel.',
  }
}

function downloadStalled(brokerId: NodeId, { topic: { name }, problem }: LocalDownload): NodeFinding {
  return {
    code: 'history-download-stalled',
    message: `Broker ${brokerId} cannot download the restored records of ${name}: ${problem?.replace(/\.$/, '')}`,
    advice: 'Fix the cause. The download then continues by itself.',
    topics: [name],
    mayNameAnything: true,
  }
}
