// Starts a restore. It checks everything that could refuse the restore, pins the backup (with an object in the store that keeps it from
// deletion), and only then commits the restore to the metadata. `RestoreRunner` does the work from there.
//
// A request restores one topic, or the whole cluster if its `topic` is null. The restored records are either downloaded to the brokers'
// disks, or stay *in place* and are read from the object store.
import type { Random } from '../../../base/random.ts'
import type { ClusterImage } from '../../../core/metadata/cluster-image.ts'
import { newTopicId } from '../../../core/metadata/decisions/decide-topics.ts'
import { checkRestoreTarget, nameList } from '../../../core/metadata/object-storage/decide-restore.ts'
import { checkTopicIsNew, originalConfigs } from '../../../core/metadata/object-storage/restore-step.ts'
import {
  type ConfigEntry,
  checkTopicConfigs,
  isSameConfigs,
  isTiered,
  toConfigList,
  toConfigMap,
} from '../../../core/metadata/settings/topic-configs.ts'
import { topicRefusals } from '../../../core/metadata/settings/topic-rules.ts'
import type { RequestOf } from '../../../formats/protocol/api.ts'
import { checkRestoreSource } from '../../../formats/protocol/peer/restores.ts'
import type { startRestore } from '../../../formats/protocol/restores.ts'
import type { BackupCatalog } from '../../../io/object-storage/backups/backup-catalog.ts'
import type { BackupContents } from '../../../io/object-storage/backups/backup-format.ts'
import { VltavaError } from '../../../model/errors.ts'
import type { NodeId } from '../../../model/ids.ts'
import { hasKeyIndex, KEY_INDEX } from '../../../model/keys.ts'
import {
  type BackupManifest,
  describeAffected,
  describeBackupDamage,
  omittedCoordinators,
  summarizeAffected,
} from '../../../model/object-storage/backup-state.ts'
import {
  isRestoreRunning,
  PRODUCER_ID_BASE_MAX,
  RESTORE_MESSAGE_MAX_CHARACTERS,
  type RestoreChange,
  type RestoredTopicPart,
  type RestoreState,
} from '../../../model/object-storage/restore-state.ts'
import { mayBeFailureTopicOf } from '../../../model/queues/dead-letter-format.ts'
import { checkTopicName, isCoordinatorTopic, TIMERS_TOPIC } from '../../../model/topic-name.ts'
import type { Permissions } from '../../../security/acl/permissions.ts'
import { requireFinalized } from '../../feature/broker-feature.ts'
import type { StoreContext } from '../common/store-context.ts'
import { checkErasures } from './repeated-erasures.ts'
import { catalogAt, commitRestoreChange, type TopicRestore } from './restore-access.ts'
import { activeBrokerIds, checkRequiredSpace } from './restore-disks.ts'
import { type PlanOptions, planRestore, selectedTopics } from './restore-plan.ts'
import { authorizeProgress } from './topic-progress.ts'

const SOURCE_CHECK_TIMEOUT_MS = 30_000
/**
 * Producer ids are given out in numbered blocks. The original cluster went on giving them out after the backup, to producers that may come
 * back (OBJ-24). So the restored cluster skips this many blocks. It skips up to as many again at random, to avoid the ids of an earlier
 * restore of the same backup.
 */
const PRODUCER_ID_BLOCK_GAP = 2 ** 23
/** These errors of the controller prove that the restore was not committed, because it never refuses a restore that exists. */
const REFUSALS: readonly string[] = [
  'RESTORE_REFUSED',
  'TOPIC_ALREADY_EXISTS',
  'BROKER_FENCED',
  'UNSUPPORTED_VERSION',
]

type StartRequest = RequestOf<typeof startRestore>
type Begin = Extract<RestoreChange, { readonly type: 'begin' }>

/** Resolves to the id of the new restore, or of an equal one that is running. */
export async function beginRestore(
  context: StoreContext,
  given: StartRequest,
  permissions: Permissions,
): Promise<string> {
  const { stores, environment } = context
  const store = given.url === null ? stores.own : stores.open(given.url)
  if (store === null)
    throw new VltavaError(
      'INVALID_CONFIG',
      'This cluster has no remote.storage.url. Name the store of the backup with --from.',
    )
  const request = { ...given, url: store.url, configs: checkedConfigs(given.configs) }
  const { restoreId, url, configs, inPlace } = request
  if (request.topic !== null) checkTopicName(request.topic.originalName)
  const image = await context.freshImage()
  const existingId = image.restores.has(restoreId) ? restoreId : findEqualRestore(image, request)
  if (existingId !== undefined) return existingId
  checkRestoreTarget(image, request.topic)

  const catalog = catalogAt(context, url)
  const manifest = await findBackup(catalog, image, given)
  const contents = await catalog.readContents(manifest)
  const { clusterId, backupId, cutAtMs } = manifest
  const topic = request.topic && { ...request.topic, topicId: newTopicId(image, environment.random) }
  if (topic === null) checkClusterRestore(image, contents, permissions)
  const { hasStore, outdatedBrokerId } = await checkBrokers(context, image, { url, clusterId, backupId })
  if (hasStore) await context.probe.requireReady()

  const options: PlanOptions = { clusterId, backupId, topic, configs, hasStore }
  const steps = planRestore(contents, options)
  const single = topic && { url, clusterId, backupId, topic, contents }
  if (single !== null) await checkTopicRestore(context, single, outdatedBrokerId)
  const download = request.download || !hasStore
  await checkRequiredSpace(context, steps, { download, hasStore })
  const progress = await planProgress(context, single, request, permissions)
  const parts = steps.flatMap((step) => (step.type === 'topics' ? step.topics : []))
  for (const part of parts) checkRestoredConfigs(part)
  // The internal topics arrive as they are, so they may have every format that the original cluster could write.
  if (topic === null)
    await requireFinalized(context, contents.image.metadataVersion, 'Restoring the whole of this backup')
  const partitions = parts.flatMap((part) => part.partitions)
  const startedAtMs = environment.clock.wallMs()
  const knowsErasures = clusterId === image.clusterId && manifest.hasErasureJournal === true
  const isNamed = request.backupId !== null
  await pinAndCommit(context, manifest, {
    type: 'begin',
    replicaCount: mostReplicas(parts),
    lastProducerIdBlock: lastProducerIdBlock(contents, environment.random),
    hasAcls: topic === null && contents.image.acls.size > 0,
    restore: {
      ...options,
      restoreId,
      url,
      cutAtMs,
      startedAtMs,
      download,
      ...(!download && { history: historyOf(request) }),
      ...(progress.isRestored && { groups: { count: 0, names: [] } }),
      pin: request.pin ? newPinName(context, restoreId) : null,
      warnings: [
        ...gapWarnings(image, manifest, contents, options, isNamed),
        ...warningsOf(image, contents, options, inPlace === true, knowsErasures),
        ...progress.warnings,
      ],
      status: 'creating',
      stepCount: 0,
      partitionCount: partitions.length,
      finishedPartitionCount: 0,
      sizeBytes: partitions.reduce((sum, { range }) => sum + range.sizeBytes, 0),
    },
  })
  return restoreId
}

function mostReplicas(parts: readonly RestoredTopicPart[]): number {
  return parts.reduce((most, part) => Math.max(most, part.replicationFactor + part.observerCount), 0)
}

/** The last block that the restored cluster treats as used. The backup's own last block is at most its base plus its metadata offset. */
function lastProducerIdBlock({ image }: BackupContents, random: Random): number {
  const gap = PRODUCER_ID_BLOCK_GAP + random.below(PRODUCER_ID_BLOCK_GAP)
  return Math.min(PRODUCER_ID_BASE_MAX, image.producerIdBase + image.metadataOffset + gap)
}

/** What happens to the records of the topics that are not tiered, unless everything is downloaded. */
function historyOf({ inPlace }: StartRequest): NonNullable<RestoreState['history']> {
  return inPlace === true ? 'in-place' : 'download-if-fits'
}

/**
 * Decides whether a single topic is restored with the progress of its groups and queues. Under a new name the default is no, because the
 * groups would show a lag in a topic that they do not read. A default must not refuse a restore, though: if the caller may not set the
 * progress, the topic comes without it.
 */
async function planProgress(
  context: StoreContext,
  restore: TopicRestore | null,
  { groups }: StartRequest,
  permissions: Permissions,
): Promise<{ readonly isRestored: boolean; readonly warnings: readonly string[] }> {
  if (restore === null || !(groups ?? restore.topic.name === restore.topic.originalName))
    return { isRestored: false, warnings: [] }
  try {
    await authorizeProgress(context, restore, permissions)
    return { isRestored: true, warnings: [] }
  } catch (error) {
    if (!(error instanceof VltavaError) || error.retriable || groups === true) throw error
    const warning = `The progress of the topic's groups and queues is not restored. ${error.message}`
    return { isRestored: false, warnings: [warning.slice(0, RESTORE_MESSAGE_MAX_CHARACTERS)] }
  }
}

function checkRestoredConfigs(part: RestoredTopicPart): void {
  const restored = { overrides: toConfigMap(part.overrides), configs: originalConfigs(part) }
  const [refusal] = topicRefusals({ name: part.name, before: restored, after: restored })
  if (refusal !== undefined) throw new VltavaError('INVALID_CONFIG', refusal)
}

/**
 * Validates the configs that a restore overrides, and refuses the key index, the cleanup policy and the tiering configs. Whether the last
 * two are valid depends on the topic, so they are left to an ordinary change of configs.
 */
function checkedConfigs(configs: readonly ConfigEntry[]): readonly ConfigEntry[] {
  const checked = toConfigList(checkTopicConfigs(configs))
  if (checked.some(({ name }) => name === KEY_INDEX))
    throw new VltavaError(
      'INVALID_CONFIG',
      `A restore cannot change ${KEY_INDEX}. Restore the topic as it is; it can get the index afterwards.`,
    )
  const refused = checked.find(({ name }) => /^(cleanup|remote|local)\./.test(name))
  if (refused === undefined) return checked
  throw new VltavaError(
    'INVALID_CONFIG',
    `A restore cannot change ${refused.name}. Change it afterwards with \`vltava config alter\`.`,
  )
}

/**
 * The id of a running restore that does what the request asks for. An option that the request leaves open matches any value. A restore
 * whose topic was deleted since does not count. In a restore, `groups` is set if it restores the progress of groups, and `history` is
 * absent if it downloads everything.
 */
function findEqualRestore(image: ClusterImage, request: StartRequest): string | undefined {
  return [...image.restores.values()]
    .filter(isRestoreRunning)
    .find(
      ({ url, backupId, topic, configs, download, status, history, groups }) =>
        url === request.url &&
        (request.backupId === null || backupId === request.backupId) &&
        topic?.name === request.topic?.name &&
        topic?.originalName === request.topic?.originalName &&
        (topic === null || status === 'creating' || image.topics.has(topic.topicId)) &&
        (download || !request.download) &&
        (history === undefined || history === historyOf(request)) &&
        (request.groups === undefined || request.groups === (groups !== undefined)) &&
        isSameConfigs(toConfigMap(configs), toConfigMap(request.configs)),
    )?.restoreId
}

/** Chooses the backup. A topic comes from this cluster's backups unless a store is named. A whole cluster needs another's backup. */
async function findBackup(
  catalog: BackupCatalog,
  { clusterId, backups }: ClusterImage,
  { url, backupId, topic }: StartRequest,
): Promise<BackupManifest> {
  if (backupId !== null) return await catalog.find({ backupId })
  if (topic !== null) return await catalog.find(url === null ? { clusterId } : {})
  // A cluster with backups of its own may share the store with the original. If just one other cluster has backups there, that is meant.
  if (backups.size === 0) return await catalog.find()
  const listing = await catalog.list()
  const others = new Set(
    [...listing.backups, ...listing.unreadable]
      .map((each) => each.clusterId)
      .filter((id) => id !== clusterId),
  )
  return await catalog.find(others.size === 1 ? { clusterId: [...others][0] } : {})
}

function checkClusterRestore(
  image: ClusterImage,
  { image: original }: BackupContents,
  permissions: Permissions,
): void {
  if (original.clusterId === image.clusterId)
    throw new VltavaError(
      'RESTORE_REFUSED',
      'The backup is of this very cluster. Restore into a new cluster, or restore single topics with --topic.',
    )
  for (const topic of original.topics.values()) checkTopicIsNew(image, topic)
  if (!permissions.mayAlterClusterWith([...original.acls.values()]))
    throw new VltavaError(
      'RESTORE_REFUSED',
      "With the backup's ACLs, you could no longer alter this cluster. Restore as a user that is in super.users.",
    )
}

/**
 * Any broker may come to run the restore, so each must be able to erase the keys again that were erased since the backup, and to bring back
 * the topic's timers (delayed records and schedules).
 */
async function checkTopicRestore(
  context: StoreContext,
  restore: TopicRestore,
  outdatedBrokerId: NodeId | undefined,
): Promise<void> {
  const { topic, contents } = restore
  const hasErasures = await checkErasures(context, restore)
  const mayHaveTimers = topic.name === topic.originalName && contents.image.topicIds.has(TIMERS_TOPIC)
  if (outdatedBrokerId === undefined || !(hasErasures || mayHaveTimers)) return
  throw new VltavaError(
    'RESTORE_REFUSED',
    `Broker ${outdatedBrokerId} runs a release whose restores ${hasErasures ? 'bring erased keys back' : "lose a topic's timers"}. Upgrade it first.`,
  )
}

/** Any broker may lead a restored partition, so each must see the backup. `hasStore` says whether any has a store of its own. */
async function checkBrokers(
  context: StoreContext,
  image: ClusterImage,
  source: RequestOf<typeof checkRestoreSource>,
): Promise<{ readonly hasStore: boolean; readonly outdatedBrokerId: NodeId | undefined }> {
  const brokerIds = activeBrokerIds(image)
  const responses = await Promise.all(
    brokerIds.map(async (brokerId) => {
      try {
        const timeout = { timeoutMs: SOURCE_CHECK_TIMEOUT_MS }
        return (await context.peers.toBroker(brokerId, checkRestoreSource, source, timeout)).body
      } catch (error) {
        if (!(error instanceof VltavaError)) throw error
        const problem = `Broker ${brokerId} cannot read the backup: ${error.message}`
        if (error.retriable) throw new VltavaError('REMOTE_STORAGE_UNAVAILABLE', problem)
        throw new VltavaError(
          'RESTORE_REFUSED',
          `${problem} Every broker must see the same store at ${source.url}.`,
        )
      }
    }),
  )
  return {
    hasStore: context.stores.own !== null || responses.some(({ hasStore }) => hasStore),
    outdatedBrokerId: brokerIds.find((_, i) => responses[i]!.restoresTopicState !== true),
  }
}

/** @param knowsErasures whether this cluster has a journal of the keys that were erased since the backup, so that they stay erased */
function warningsOf(
  image: ClusterImage,
  contents: BackupContents,
  options: PlanOptions,
  isInPlace: boolean,
  knowsErasures: boolean,
): string[] {
  const topics = selectedTopics(contents, options).filter(({ name }) => !isCoordinatorTopic(name))
  const unchecked = knowsErasures ? [] : topics
  // Only a topic with a key index has erasures. The original, if it is still here, may have got its index after the backup.
  const erasable = unchecked
    .filter(
      ({ topicId, configs }) =>
        hasKeyIndex(configs) || hasKeyIndex(image.topics.get(topicId)?.configs ?? configs),
    )
    .map(({ name }) => ({ name: options.topic?.name ?? name }))
  const isCopyOfErasable = (name: string): boolean =>
    [...contents.image.topics.values(), ...image.topics.values()].some(
      (source) => hasKeyIndex(source.configs) && mayBeFailureTopicOf(name, source.name),
    )
  const cases = [
    [
      'Keys that were erased after the backup began come back. Before applications read the records, repeat those erasures with `vltava erase TOPIC KEY` in every restored topic that has a key index',
      erasable,
    ],
    [
      'Dead letters and retries of keys that were erased after the backup began come back. Before you replay any, repeat those erasures in the source topic. That reaches only a topic with its original name. Otherwise delete this topic once you have taken what you need',
      unchecked.flatMap(({ name }) =>
        options.topic !== null && isCopyOfErasable(name) ? options.topic : [],
      ),
    ],
    [
      'This cluster has no remote.storage.url, so these topics are downloaded in full and are no longer tiered',
      topics.filter(({ configs }) => !options.hasStore && isTiered(configs)),
    ],
    [
      'This cluster has no remote.storage.url, so these topics cannot stay in place and are downloaded',
      topics.filter(({ configs }) => !options.hasStore && isInPlace && !isTiered(configs)),
    ],
    [
      'A key index needs the whole log on disk, so these topics cannot stay in place and are downloaded',
      topics.filter(({ configs }) => options.hasStore && isInPlace && hasKeyIndex(configs)),
    ],
    [
      'These users exist already and keep their current passwords',
      [...image.users.values()].filter(
        ({ name }) => options.topic === null && contents.image.users.has(name),
      ),
    ],
  ] as const
  return cases
    .filter(([, affected]) => affected.length > 0)
    .map(([text, affected]) =>
      `${text}: ${nameList(affected.map(({ name }) => name))}.`.slice(0, RESTORE_MESSAGE_MAX_CHARACTERS),
    )
}

/** Each attempt to start a restore has a pin of its own, so that one that fails cannot remove the pin of one that succeeded. */
function newPinName({ environment, image }: StoreContext, restoreId: string): string {
  return `${restoreId}.${image().clusterId}.${environment.random.u32().toString(36)}`
}

/**
 * Pins the backup, commits the restore, and removes the pin again if the restore is refused. The pin stays if the outcome of the commit is
 * unknown: a needless pin only costs storage, but a missing one can cost the records.
 */
async function pinAndCommit(context: StoreContext, manifest: BackupManifest, change: Begin): Promise<void> {
  const { restoreId, url, pin, backupId } = change.restore
  const catalog = catalogAt(context, url)
  const unpin = async (): Promise<void> => {
    if (pin === null) return
    await catalog.unpin(manifest, pin).catch((error: unknown) => {
      context.environment.log.warn('restore-pin-left', { backupId, pin, reason: String(error) })
    })
  }
  try {
    if (pin !== null) await catalog.pin(manifest, pin)
  } catch (error) {
    if (!(error instanceof VltavaError) || error.code !== 'REMOTE_STORAGE_UNAVAILABLE') throw error
    await unpin()
    throw new VltavaError(
      error.code,
      `The backup cannot be pinned; for a read-only store, use --no-pin. ${error.message}`,
    )
  }
  try {
    await commitRestoreChange(context, restoreId, change)
  } catch (error) {
    if (error instanceof VltavaError && REFUSALS.includes(error.code)) await unpin()
    throw error
  }
  const committed = context.image().restores.get(restoreId)
  if (committed !== undefined && committed.pin !== pin) await unpin()
  else context.environment.log.info('restore-started', { restoreId, url, backupId })
}

/**
 * Words the warnings for the restore of an incomplete backup. A *partial* backup left out some offsets or partitions when it was made. A
 * *damaged* one has lost objects since.
 * @param isNamed whether the operator named this backup, instead of taking the latest by default. The default is refused if it left out
 * something that is to be restored, because an earlier backup may be whole, and a cluster can be restored only once.
 * @throws VltavaError RESTORE_REFUSED if the latest backup lacks something that is to be restored
 */
function gapWarnings(
  image: ClusterImage,
  { omissions }: BackupManifest,
  contents: BackupContents,
  options: PlanOptions,
  isNamed: boolean,
): string[] {
  const { backupId, clusterId } = options
  const names = new Map(selectedTopics(contents, options).map(({ topicId, name }) => [topicId, name]))
  // A topic that keeps its name gets its timers back.
  const timersTopicId = contents.image.topicIds.get(TIMERS_TOPIC)
  if (timersTopicId !== undefined && options.topic?.name === options.topic?.originalName)
    names.set(timersTopicId, TIMERS_TOPIC)
  const omitted = contents.partitions.flatMap(({ topicId, partition, omitted: offsets }) => {
    const topic = names.get(topicId)
    return offsets === undefined || topic === undefined ? [] : [{ topicId, topic, partition, ...offsets }]
  })
  // A missing partition of `__transaction_state` concerns every topic, because a transaction may be in the backup only in part.
  omitted.unshift(...omittedCoordinators(omissions))
  const warnings: string[] = []
  if (omitted.length > 0) {
    const lack = `Backup ${backupId} is partial: it lacks ${describeAffected(summarizeAffected(omitted))}.`
    if (!isNamed)
      throw new VltavaError(
        'RESTORE_REFUSED',
        `${lack} To restore it anyway, add --backup ${backupId}. Or choose an earlier one from \`vltava backup list\`.`,
      )
    warnings.push(lack)
  }
  // Damage is recorded in the metadata of the backup's own cluster. `hasMore` means that unlisted partitions may be affected too.
  const damage = clusterId === image.clusterId ? image.backups.get(backupId)?.damage : undefined
  if (damage?.hasMore || damage?.partitions.some(({ topicId }) => names.has(topicId)))
    warnings.push(`Backup ${backupId} is damaged, so the restore may stall. ${describeBackupDamage(damage)}`)
  return warnings.map((warning) => warning.slice(0, RESTORE_MESSAGE_MAX_CHARACTERS))
}
