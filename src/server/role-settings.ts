import type { BrokerSettings } from '../broker/common/broker-environment.ts'
import type { CurrentSettings } from '../metadata/settings/current-settings.ts'
import { shareDescriptors } from '../model/descriptor-shares.ts'
import { budgetBytes } from '../model/memory-budgets.ts'
import { LOG_DIRECTORY_SETTINGS_DEFAULT, type LogDirectorySettings } from '../storage/log-directory.ts'

/** How long a broker waits for one answer of the controller before it looks for another one. */
const CONTROLLER_REQUEST_TIMEOUT_MS = 2_000

/** Heartbeats that fit into one session, one after the other. */
const HEARTBEATS_PER_SESSION = 4

export function brokerSettingsOf(current: CurrentSettings): BrokerSettings {
  const heartbeatShareMs = Math.floor(current.value('broker.session.timeout.ms') / HEARTBEATS_PER_SESSION)
  // Added to the object, as a copy would freeze the live settings.
  return Object.assign(current.of('broker'), {
    controllerRequestTimeoutMs: CONTROLLER_REQUEST_TIMEOUT_MS,
    heartbeatTimeoutMs: Math.min(CONTROLLER_REQUEST_TIMEOUT_MS, Math.max(1, heartbeatShareMs)),
    responsesMaxBytes: current.of('fetch').responsesMaxBytes,
    autoCreatesTopics: current.get('auto.create.topics.enable').value === 'true',
    scrub: current.of('scrub'),
    cleaner: current.of('cleaner'),
    groups: current.of('groups'),
  })
}

/** The limits of the process. */
export interface ProcessLimits {
  /** Threads of the libuv pool. A quarter stays free for reads, which must not wait behind fsyncs of a disk that hangs (STO-18). */
  readonly threadPoolSize: number
  readonly descriptorsMax: number
  readonly memoryMaxBytes: number
}

export function storageSettingsOf(
  current: CurrentSettings,
  { threadPoolSize, descriptorsMax, memoryMaxBytes }: ProcessLimits,
): LogDirectorySettings {
  const { tailCacheBytes, producerStateBytes } = current.of('storage')
  return {
    ...LOG_DIRECTORY_SETTINGS_DEFAULT,
    tailCacheBytes,
    producerStateBytes,
    indexMaxBytes: budgetBytes('segment_indexes', memoryMaxBytes),
    disk: current.of('disk'),
    openFilesMax: shareDescriptors(descriptorsMax).files,
    flushesMax: Math.max(1, Math.floor((threadPoolSize * 3) / 4)),
  }
}
