// Builds the settings objects of the controller, the broker and the storage from a node's settings. It also derives the timeouts that have
// no setting of their own, and the defaults that follow the node's memory.
import type { BrokerSettings } from '../broker/common/broker-environment.ts'
import type { ControllerSettings } from '../controller/controller-context.ts'
import { type CurrentSettings, storeSettings } from '../core/metadata/settings/current-settings.ts'
import type { IntegerSettingName } from '../core/metadata/settings/node-settings.ts'
import { LOG_DIRECTORY_SETTINGS_DEFAULT, type LogDirectorySettings } from '../io/storage/log-directory.ts'
import { splitFileDescriptorLimit } from '../model/file-descriptor-limits.ts'
import { ROUND_TRIP_TIMEOUT_MS } from '../model/limits.ts'
import { budgetBytes, METADATA_LOG_MEMORY_FACTOR } from '../model/memory-budgets.ts'
import type { NodeConfig } from './config.ts'

/** A broker heartbeat times out after at most the session timeout divided by this. */
const HEARTBEATS_PER_SESSION = 4

export function roundTripTimeoutMs(current: CurrentSettings): number {
  return Math.max(ROUND_TRIP_TIMEOUT_MS, current.value('controller.quorum.election.timeout.ms'))
}

export function controllerSettings(current: CurrentSettings): ControllerSettings {
  return Object.assign(current.forComponent('controller'), {
    autoFinalize: String(current.get('auto.finalize').value),
  })
}

export function brokerSettings(current: CurrentSettings): BrokerSettings {
  const heartbeatShareMs = Math.floor(current.value('broker.session.timeout.ms') / HEARTBEATS_PER_SESSION)
  // After this timeout, a broker tries another controller.
  const controllerRequestTimeoutMs = 2 * roundTripTimeoutMs(current)
  // Mutate the settings object: a copy would not see dynamic config changes.
  return Object.assign(current.forComponent('broker'), {
    controllerRequestTimeoutMs,
    roundTripTimeoutMs: roundTripTimeoutMs(current),
    heartbeatTimeoutMs: Math.min(controllerRequestTimeoutMs, Math.max(1, heartbeatShareMs)),
    // How long a leader may serve clients without news from the controller or its followers. It outlasts the broker's session, and also a
    // waiting metadata fetch plus the election of a controller. It is 5 s by default.
    leaderLeaseMs:
      Math.max(current.value('broker.session.timeout.ms'), 3 * roundTripTimeoutMs(current)) +
      controllerRequestTimeoutMs,
    responsesMaxBytes: current.forComponent('fetch').responsesMaxBytes,
    autoCreatesTopics: current.get('auto.create.topics.enable').value === 'true',
    persistsDeliveries: current.get('group.share.persist.deliveries').value === 'true',
    topicDefaults: current.staticTopicDefaults(),
    scrub: current.forComponent('scrub'),
    cleaner: current.forComponent('cleaner'),
    groups: current.forComponent('groups'),
    transactions: current.forComponent('transactions'),
    timers: current.forComponent('timers'),
    backup: current.forComponent('backup'),
    remote: Object.assign(
      current.forComponent('remote'),
      storeSettings((name) => current.get(name).value),
    ),
  })
}

interface ProcessLimits {
  /** Size of the libuv thread pool. A quarter is kept for reads, which must not queue behind hung fsyncs (STO-18). */
  readonly threadPoolSize: number
  readonly descriptorsMax: number
  readonly memoryMaxBytes: number
}

export function storageSettings(
  current: CurrentSettings,
  { threadPoolSize, descriptorsMax, memoryMaxBytes }: ProcessLimits,
): LogDirectorySettings {
  const { tailCacheBytes, producerStateBytes } = current.forComponent('storage')
  return {
    ...LOG_DIRECTORY_SETTINGS_DEFAULT,
    tailCacheBytes,
    producerStateBytes,
    indexMaxBytes: budgetBytes('segment_indexes', memoryMaxBytes),
    disk: current.forComponent('disk'),
    journal: current.forComponent('journal'),
    openFilesMax: splitFileDescriptorLimit(descriptorsMax).files,
    flushesMax: Math.max(1, Math.floor((threadPoolSize * 3) / 4)),
  }
}

/** No default is lowered below this, the smallest value that these settings work with. */
const MEMORY_SETTING_MIN_BYTES = 1024 * 1024
/** A follower that catches up holds a few responses of each leader. At this size, the pool of receive buffers can reuse them. */
const REPLICA_FETCH_DIVISOR = 128

/** Caps the default of each memory setting at its share of the node's memory. Explicit values are not changed. */
export function withMemoryDefaults(config: NodeConfig, memoryMaxBytes: number): NodeConfig {
  const budgets: readonly (readonly [IntegerSettingName, number])[] = [
    ['log.tail.cache.bytes', budgetBytes('tail_cache', memoryMaxBytes)],
    ['log.journal.buffer.bytes', budgetBytes('journal', memoryMaxBytes)],
    ['log.producer.state.bytes', budgetBytes('producer_state', memoryMaxBytes)],
    ['key.index.max.bytes', budgetBytes('key_indexes', memoryMaxBytes)],
    ['queued.max.response.bytes', budgetBytes('fetch_responses', memoryMaxBytes)],
    ['replica.fetch.response.max.bytes', memoryMaxBytes / REPLICA_FETCH_DIVISOR],
    ['remote.log.cache.bytes', budgetBytes('remote_reads', memoryMaxBytes)],
    ['log.cleaner.dedupe.buffer.size', budgetBytes('compaction', memoryMaxBytes)],
    [
      'metadata.log.max.record.bytes.between.snapshots',
      budgetBytes('metadata_log', memoryMaxBytes) / METADATA_LOG_MEMORY_FACTOR,
    ],
  ]
  const integers = { ...config.integers }
  for (const [name, bytes] of budgets) {
    if (!config.named.has(name))
      integers[name] = Math.min(integers[name], Math.max(MEMORY_SETTING_MIN_BYTES, Math.floor(bytes)))
  }
  return { ...config, integers }
}
