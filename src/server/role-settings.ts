// Builds the settings objects of the controller, the broker and the storage from a node's settings, and derives the timeouts that have no
// setting of their own.
import type { BrokerSettings } from '../broker/common/broker-environment.ts'
import type { ControllerSettings } from '../controller/controller-environment.ts'
import { type CurrentSettings, storeSettings } from '../core/metadata/settings/current-settings.ts'
import { LOG_DIRECTORY_SETTINGS_DEFAULT, type LogDirectorySettings } from '../io/storage/log-directory.ts'
import { splitFileDescriptorLimit } from '../model/file-descriptor-limits.ts'
import { ROUND_TRIP_TIMEOUT_MS } from '../model/limits.ts'
import { budgetBytes } from '../model/memory-budgets.ts'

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
    // The lease outlasts the broker's session, and also a parked metadata fetch plus the election of a controller. It is 5 s by default.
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

export interface ProcessLimits {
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
