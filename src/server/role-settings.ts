import type { BrokerSettings } from '../broker/common/broker-environment.ts'
import type { CurrentSettings } from '../metadata/settings/current-settings.ts'
import { shareDescriptors } from '../model/descriptor-shares.ts'
import { LOG_DIRECTORY_SETTINGS_DEFAULT, type LogDirectorySettings } from '../storage/log-directory.ts'

/** How long a broker waits for one answer of the controller before it looks for another one. */
const CONTROLLER_REQUEST_TIMEOUT_MS = 2_000

/** Recent records take at most one eighth of the memory, unless the operator sets their size. */
const TAIL_SHARE_OF_MEMORY = 8

/** The indexes of segments take one thirty-second of the memory. */
const INDEX_SHARE_OF_MEMORY = 32

/** Fetch responses take at most one sixteenth of the memory, unless the operator sets their size. */
const RESPONSES_SHARE_OF_MEMORY = 16

/** Heartbeats that fit into one session, one after the other. */
const HEARTBEATS_PER_SESSION = 4

export function brokerSettingsOf(current: CurrentSettings, memoryMaxBytes: number): BrokerSettings {
  const { responsesMaxBytes } = current.of('fetch')
  const isDefault = current.get('queued.max.response.bytes').source === 'default'
  const responsesShareBytes = Math.floor(memoryMaxBytes / RESPONSES_SHARE_OF_MEMORY)
  const heartbeatShareMs = Math.floor(current.value('broker.session.timeout.ms') / HEARTBEATS_PER_SESSION)
  // Added to the object, as a copy would freeze the live settings.
  return Object.assign(current.of('broker'), {
    controllerRequestTimeoutMs: CONTROLLER_REQUEST_TIMEOUT_MS,
    heartbeatTimeoutMs: Math.min(CONTROLLER_REQUEST_TIMEOUT_MS, Math.max(1, heartbeatShareMs)),
    responsesMaxBytes: isDefault ? Math.min(responsesMaxBytes, responsesShareBytes) : responsesMaxBytes,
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
  const isDefault = current.get('log.tail.cache.bytes').source === 'default'
  const tailShareBytes = Math.floor(memoryMaxBytes / TAIL_SHARE_OF_MEMORY)
  return {
    ...LOG_DIRECTORY_SETTINGS_DEFAULT,
    tailCacheBytes: isDefault ? Math.min(tailCacheBytes, tailShareBytes) : tailCacheBytes,
    producerStateBytes:
      current.get('log.producer.state.bytes').source === 'default'
        ? Math.min(producerStateBytes, Math.floor(memoryMaxBytes / 32))
        : producerStateBytes,
    indexMaxBytes: Math.floor(memoryMaxBytes / INDEX_SHARE_OF_MEMORY),
    disk: current.of('disk'),
    openFilesMax: shareDescriptors(descriptorsMax).files,
    flushesMax: Math.max(1, Math.floor((threadPoolSize * 3) / 4)),
  }
}
