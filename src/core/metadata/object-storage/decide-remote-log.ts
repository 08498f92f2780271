// Commits changes to a remote log, the part of a partition that is in the object store. The leader uploads data objects and a manifest that
// lists them, and then asks the controller to point the metadata at that manifest. An object is part of the log only after this commit. So
// these checks keep a remote log free of gaps and overlaps, whatever a deposed leader still writes to the store.
import type { NodeId } from '../../../model/ids.ts'
import {
  REMEMBERED_WRITERS_MAX,
  type RemoteLog,
  type RemoteLogCommit,
  type RemoteRange,
} from '../../../model/object-storage/remote-log.ts'
import type { PartitionImage, TopicImage } from '../cluster-image.ts'
import {
  type Decision,
  type DecisionContext,
  decisionOf,
  type MetadataChangeResponse,
  type PartitionError,
} from '../decisions/decision.ts'
import { applyRecord } from '../image-apply.ts'
import { ImageDraft } from '../image-draft.ts'
import type { MetadataRecord } from '../metadata-records.ts'
import { isUploadEnabled } from '../settings/topic-configs.ts'

interface CommitResult {
  readonly error: PartitionError | null
  readonly version: number
}

/** Each commit sees the effects of those before it. `brokerId` comes from the authenticated connection. */
export function decideRemoteLogCommits(
  context: DecisionContext,
  request: { readonly brokerId: NodeId; readonly partitions: readonly RemoteLogCommit[] },
): Decision<MetadataChangeResponse & { readonly partitions: readonly CommitResult[] }> {
  const draft = new ImageDraft(context.image)
  const records: MetadataRecord[] = []
  const partitions = request.partitions.map((commit): CommitResult => {
    const { topicId, partition: index, range } = commit
    const topic = context.image.topics.get(topicId)
    const partition = topic && draft.partition(commit)
    if (topic === undefined || partition === undefined) {
      const detail = `Partition ${topicId}/${index} does not exist.`
      return { error: { code: 'UNKNOWN_TOPIC_OR_PARTITION', detail }, version: 0 }
    }
    const { version = 0, source = null } = partition.remoteLog ?? {}
    if (isRepeated(partition, commit)) return { error: null, version }
    const error = checkSender(partition, commit, request.brokerId) ?? checkChange(topic, partition, commit)
    if (error !== null) return { error, version }
    const remoteLog = {
      ...partition.remoteLog,
      version: version + 1,
      range,
      source,
      ...newWriter(partition, commit),
    }
    const record: MetadataRecord = { type: 'remote-log-changed', topicId, partition: index, remoteLog }
    applyRecord(draft, record, context.nextOffset)
    records.push(record)
    return { error: null, version: remoteLog.version }
  })
  return { records, response: { ...decisionOf(context, records).response, partitions } }
}

/**
 * Adds the commit's writer to the list of recent ones, unless it made the last commit too. The names of a writer's objects contain its id.
 * So if a manifest is lost, the list tells which objects in the store belong to the log.
 */
function newWriter({ remoteLog }: PartitionImage, commit: RemoteLogCommit): Pick<RemoteLog, 'writers'> {
  const writers = remoteLog?.writers ?? []
  const writerId = commit.writerId ?? null
  if (writerId === (writers.at(-1)?.writerId ?? null)) return {}
  return {
    writers: [...writers, { fromVersion: commit.previousVersion + 1, writerId }].slice(
      -REMEMBERED_WRITERS_MAX,
    ),
  }
}

/** Whether the commit is a retry of the last one. A manifest's name is unique, so with the start offset it identifies a range (OBJ-02). */
function isRepeated({ remoteLog }: PartitionImage, { previousVersion, range }: RemoteLogCommit): boolean {
  return (
    remoteLog?.version === previousVersion + 1 &&
    remoteLog.range.manifest === range.manifest &&
    remoteLog.range.startOffset === range.startOffset
  )
}

function checkSender(
  { leader, leaderEpoch, remoteLog }: PartitionImage,
  commit: RemoteLogCommit,
  brokerId: NodeId,
): PartitionError | null {
  if (leader !== brokerId || leaderEpoch !== commit.leaderEpoch) {
    const detail = `Broker ${brokerId} commits in leader epoch ${commit.leaderEpoch}, but the leader is ${leader ?? 'none'}, in epoch ${leaderEpoch}.`
    return { code: 'FENCED_LEADER_EPOCH', detail }
  }
  const version = remoteLog?.version ?? 0
  if (version === commit.previousVersion) return null
  const detail = `The commit replaces version ${commit.previousVersion} of the remote log, which is at version ${version}.`
  return { code: 'INVALID_UPDATE_VERSION', detail }
}

function checkChange(
  topic: TopicImage,
  { remoteLog }: PartitionImage,
  commit: RemoteLogCommit,
): PartitionError | null {
  // `source` is the backup from which a restore takes this partition's records. Nothing is committed while the replicas download them.
  if (remoteLog?.source?.download === true)
    return { code: 'POLICY_VIOLATION', detail: `Topic ${topic.name} is still being restored.` }
  if (commit.appendedFrom !== null && !isUploadEnabled(topic.configs))
    return { code: 'POLICY_VIOLATION', detail: `The uploads of topic ${topic.name} are turned off.` }
  const before = remoteLog?.range
  if (continues(before, commit)) return null
  const { range, appendedFrom } = commit
  const detail =
    `Offsets ${range.startOffset} to ${range.endOffset}, with ${appendedFrom === null ? 'no new object' : `new objects from ${appendedFrom}`}, ` +
    `do not continue the remote log, which goes from ${before?.startOffset ?? 0} to ${before?.endOffset ?? 0}.`
  return { code: 'INVALID_REQUEST', detail }
}

/**
 * Whether the commit continues the remote log: neither end goes back, and new objects start exactly where the old ones end (OBJ-06). A
 * range without a manifest is empty, and `appendedFrom` is null if the commit adds no object.
 */
function continues(before: RemoteRange | undefined, { range, appendedFrom }: RemoteLogCommit): boolean {
  const { startOffset = 0, endOffset = 0, manifest = null } = before ?? {}
  if (range.startOffset < startOffset || range.endOffset < endOffset) return false
  if (range.manifest === null) return range.startOffset === range.endOffset
  if (range.startOffset >= range.endOffset) return false
  if (appendedFrom === null) return range.endOffset === endOffset
  // If the remote log was empty, there is no end to continue from. The new objects must then begin at or before the start of the range.
  return manifest === null ? appendedFrom <= range.startOffset : appendedFrom === endOffset
}
