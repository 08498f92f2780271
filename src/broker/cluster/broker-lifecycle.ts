// Keeps a broker a member of its cluster. The broker registers with the active controller, which gives this run a broker epoch.
// Heartbeats then keep its session alive, and report the state of its logs, its disk and its links to other brokers.
//
// A broker starts fenced, which means that it may lead no partition. Its heartbeats ask to be unfenced once its logs are open.
// Before a stop, they ask the controller to move its leaderships away. A *standby* is a broker that only copies the partitions,
// for disaster recovery.

import type { TaskRun } from '../../base/async/task-scope.ts'
import { untilNextTickMs } from '../../base/clock.ts'
import { messageWithCauses } from '../../base/errors.ts'
import type { TruncationReport } from '../../core/metadata/decisions/decide-heartbeat.ts'
import { brokerHeartbeat, registerBroker } from '../../formats/protocol/peer/broker-lifecycle.ts'
import { awaitsMigration } from '../../migrations/metadata-version.ts'
import { type ErrorName, toVltavaError } from '../../model/errors.ts'
import type { BrokerEpoch, MetadataOffset, TopicPartition } from '../../model/ids.ts'
import { PARTITIONS_PER_REQUEST_MAX } from '../../model/limits.ts'
import { hostedReplicasMax } from '../../model/memory-budgets.ts'
import { METADATA_VERSION } from '../../model/metadata-format-changes.ts'
import type { ControllerTime, StandbyReport } from '../../model/standby/standby-status.ts'
import { internalTopicFactorsOf } from '../../model/topic-replication.ts'
import type { LogConflict } from '../../model/unclean-election.ts'
import type { BrokerContext } from './broker-context.ts'
import type { PeerProber } from './peer-prober.ts'

const REGISTER_RETRY_BACKOFF_MS = 200
const SHUTDOWN_POLL_MS = 20
/**
 * How long a stopping broker waits for a controller majority, without which no leadership can move. The wait is long enough for an
 * election or a one-second stall, and well below the 10 s after which Docker kills a process.
 */
const QUORUM_WAIT_MAX_MS = 2_000
/** The heartbeat timeout during shutdown. It leaves time to query the other controllers afterwards. */
const SHUTDOWN_HEARTBEAT_TIMEOUT_MS = QUORUM_WAIT_MAX_MS / 2

export const UNREGISTERED_REASON =
  'an operator unregistered this broker; a new start registers it as a new one'

/** Heartbeat errors that end the process, with the explanation for the operator. */
const FATAL_ERRORS: Readonly<Partial<Record<ErrorName, string>>> = {
  STALE_BROKER_EPOCH: 'another process registered under the id of this broker',
  BROKER_ID_NOT_REGISTERED: UNREGISTERED_REASON,
}

/** The state of the logs that heartbeats report. Implemented by PartitionRegistry. */
interface LogStatusSource {
  readonly appliedOffset: MetadataOffset
  readonly areStartupLogsOpen: boolean
  /** Missing or corrupt logs; null until the logs of the first image are open. */
  readonly offlineLogs: readonly TopicPartition[] | null
  readonly damagedLogs: readonly TopicPartition[]
  /** The logs whose end was cut off by crash recovery at this start. The list is complete once `offlineLogs` is not null. */
  readonly logsTruncatedByRecovery: readonly TruncationReport[]
  /**
   * A conflict is a case in which a leader lacks records of another replica that may be committed. Heartbeats report the conflicts, and the
   * controller then compares the logs.
   */
  readonly conflicts: {
    readonly reports: readonly LogConflict[]
    readonly hasUnconfirmedLogs: boolean
  }
  /** Applies the metadata image that was held back until this broker registered. */
  applyDeferredImage(): void
}

/** The components that heartbeats report on. They are built after the lifecycle. */
interface HeartbeatSources {
  readonly registry: () => LogStatusSource
  readonly standbyReport: () => StandbyReport | undefined
}

export class BrokerLifecycle {
  /** null until the broker has registered. */
  brokerEpoch: BrokerEpoch | null = null
  readonly #context: BrokerContext
  readonly #prober: PeerProber
  readonly #sources: HeartbeatSources
  #isFenced = true
  #wantsShutdown = false
  /** Whether the last heartbeat response said that this broker no longer leads any partition. */
  #mayShutDown = false
  #isHeartbeatDue = false
  #hasLoggedMigrationWait = false
  /** The controller's clock in the last heartbeat response. Only a standby gets it, and uses it to date its reports. */
  #controllerTime: ControllerTime | undefined
  #lastHeartbeatResponseAtMs = Number.NEGATIVE_INFINITY

  constructor(context: BrokerContext, prober: PeerProber, sources: HeartbeatSources) {
    this.#context = context
    this.#prober = prober
    this.#sources = sources
  }

  get isFenced(): boolean {
    return this.#isFenced
  }

  /**
   * Whether a log may be an old copy, and no other replica has vouched for it since the start. The controller could otherwise elect it as
   * complete, so heartbeats report this as `uncleanStart`.
   */
  get hasUnconfirmedLogs(): boolean {
    const { areStartupLogsOpen, conflicts } = this.#sources.registry()
    return areStartupLogsOpen ? conflicts.hasUnconfirmedLogs : this.#context.previousRun.mayBeRolledBack
  }

  /** Registers the broker, retrying indefinitely, then sends heartbeats until its scope is stopped. */
  start(): void {
    this.#context.tasks.spawn({ name: 'broker-heartbeat', onError: 'fatal' }, (run) => this.#run(run))
  }

  async #run(run: TaskRun): Promise<void> {
    const { environment, settings, tasks } = this.#context
    await this.#register(run)
    while (!tasks.isStopped) {
      this.#isHeartbeatDue = false
      const sentAtMs = environment.clock.monotonicMs()
      await this.#heartbeat(run)
      const nowMs = environment.clock.monotonicMs()
      // Time spent on a failed heartbeat counts toward the interval, so that the retry comes within the session timeout.
      const delayMs =
        this.#lastHeartbeatResponseAtMs < sentAtMs
          ? Math.max(0, sentAtMs + settings.heartbeatIntervalMs - nowMs)
          : untilNextTickMs(nowMs, settings.heartbeatIntervalMs)
      if (!this.#isHeartbeatDue) await tasks.sleep(delayMs)
    }
  }

  /**
   * Asks the controller to move this broker's leaderships away. Resolves when it has, after controlled.shutdown.timeout.ms, or
   * when no controller majority responds.
   */
  async controlledShutdown(): Promise<void> {
    const { environment, settings, controllerChannel } = this.#context
    if (this.brokerEpoch === null || this.#isFenced) return
    this.#wantsShutdown = true
    this.heartbeatNow()
    const { clock, log } = environment
    const startedAtMs = clock.monotonicMs()
    const timeoutMs = settings.controlledShutdownTimeoutMs
    let reason: string | null = null
    while (!this.#mayShutDown && reason === null) {
      const nowMs = clock.monotonicMs()
      const majorityAtMs = Math.max(
        startedAtMs,
        this.#lastHeartbeatResponseAtMs,
        controllerChannel.majorityRespondedAtMs,
      )
      if (nowMs - startedAtMs >= timeoutMs) {
        reason = `the leaderships did not move within controlled.shutdown.timeout.ms (${timeoutMs} ms)`
      } else if (nowMs - majorityAtMs >= QUORUM_WAIT_MAX_MS) {
        reason = `no majority of the controllers has answered for ${QUORUM_WAIT_MAX_MS} ms, and nothing else can move the leaderships`
      } else {
        await controllerChannel.sleepUnlessClosed(SHUTDOWN_POLL_MS)
        this.heartbeatNow()
      }
    }
    log.info('controlled-shutdown', { moved: this.#mayShutDown, ...(reason === null ? {} : { reason }) })
  }

  /** Sends the next heartbeat at once. Call it when anything that heartbeats report has changed. */
  heartbeatNow(): void {
    this.#isHeartbeatDue = true
    this.#context.tasks.wake()
  }

  async #register(run: TaskRun): Promise<void> {
    const { environment, settings, identity, controllerChannel, tasks, previousRun, directory } =
      this.#context
    while (!tasks.isStopped) {
      try {
        const { brokerEpoch } = await controllerChannel.request(
          registerBroker,
          {
            incarnationId: identity.incarnationId,
            directoryId: previousRun.directoryId,
            url: identity.url,
            previousBrokerEpoch: previousRun.brokerEpoch,
            cleanShutdown: previousRun.cleanShutdown,
            rack: identity.rack,
            host: identity.host,
            applied: previousRun.appliedMetadata,
            metadataVersion: METADATA_VERSION,
          },
          { timeoutMs: settings.controllerRequestTimeoutMs, isAdaptive: true },
        )
        // The new broker epoch must be durable before the broker can be unfenced in it.
        await directory.setBrokerEpoch(brokerEpoch)
        this.brokerEpoch = brokerEpoch
        environment.log.info('broker-registered', { brokerEpoch, cleanShutdown: previousRun.cleanShutdown })
        this.#sources.registry().applyDeferredImage()
        return
      } catch (thrown) {
        run.recordFailure(thrown)
        if (tasks.isStopped) return
        const { code, message } = toVltavaError(thrown)
        environment.log.warn('registration-failed', { code, reason: message })
        await tasks.sleep(REGISTER_RETRY_BACKOFF_MS)
      }
    }
  }

  /** Estimates the controller's clock: the time in its last heartbeat response, plus the time that has passed here since. */
  #controllerTimeNow(): ControllerTime | undefined {
    const time = this.#controllerTime
    const sinceMs = this.#context.environment.clock.monotonicMs() - this.#lastHeartbeatResponseAtMs
    return time && { term: time.term, elapsedMs: time.elapsedMs + Math.floor(sinceMs) }
  }

  /** Whether the broker must stay fenced until the cluster's metadata is migrated. It tells the operator once. */
  #awaitsMigration(brokerEpoch: BrokerEpoch): boolean {
    const image = this.#context.newestImage()
    if (!awaitsMigration(image)) return false
    // An image from before this registration says nothing, because the migration may follow in the log.
    if (image.metadataOffset >= brokerEpoch && !this.#hasLoggedMigrationWait) {
      this.#hasLoggedMigrationWait = true
      this.#context.environment.log.error('upgrade-not-finalized', {
        reason: `the cluster's metadata has version ${image.metadataVersion}, because release 0.6.0 was never finalized`,
        advice: 'run "vltava cluster finalize"; this broker then starts to serve by itself',
      })
    }
    return true
  }

  async #heartbeat(run: TaskRun): Promise<void> {
    const { environment, settings, identity, controllerChannel, tasks, directory } = this.#context
    const registry = this.#sources.registry()
    const brokerEpoch = this.brokerEpoch
    if (brokerEpoch === null) return
    const timeoutMaxMs = this.#wantsShutdown ? SHUTDOWN_HEARTBEAT_TIMEOUT_MS : Number.POSITIVE_INFINITY
    const { offlineLogs, conflicts } = registry
    const logConflicts = conflicts.reports.slice(0, PARTITIONS_PER_REQUEST_MAX)
    try {
      const response = await controllerChannel.request(
        brokerHeartbeat,
        {
          brokerEpoch,
          metadataOffset: registry.appliedOffset,
          wantUnfenced: offlineLogs !== null && !this.#wantsShutdown && !this.#awaitsMigration(brokerEpoch),
          wantShutdown: this.#wantsShutdown,
          offlineLogs: this.#isFenced ? (offlineLogs ?? []) : [],
          droppedTails: this.#isFenced && offlineLogs !== null ? registry.logsTruncatedByRecovery : [],
          damagedLogs: registry.damagedLogs.slice(0, PARTITIONS_PER_REQUEST_MAX),
          metadataVersion: METADATA_VERSION,
          unreachable: [...this.#prober.unreachablePeers],
          diskFull: directory.readOnlyReason !== null,
          kafkaAddress: identity.kafkaAddress ?? null,
          replicasMax: hostedReplicasMax(environment.process.memoryMaxBytes),
          wantsJournal: false,
          listeners: identity.listeners ?? null,
          topicDefaults: settings.topicDefaults.length === 0 ? null : settings.topicDefaults,
          internalTopicFactors: internalTopicFactorsOf(settings),
          uncleanStart: this.#isFenced ? this.hasUnconfirmedLogs : undefined,
          logConflicts: logConflicts.length > 0 ? logConflicts : undefined,
          standby: this.#sources.standbyReport(),
          applied: this.#context.metadataCheckpoint.position ?? undefined,
          disk: directory.diskReport,
          vitals: this.#context.vitals.report,
          sentAfter: this.#controllerTimeNow(),
          host: identity.host,
        },
        // The heartbeat must time out before the broker's session does, even if queued behind a large fetch response.
        {
          timeoutMs: Math.min(settings.heartbeatTimeoutMs, timeoutMaxMs),
          limitMs: 2 * settings.heartbeatTimeoutMs,
        },
      )
      if (response.fenced !== this.#isFenced)
        environment.log.info(response.fenced ? 'broker-fenced' : 'broker-unfenced', { brokerEpoch })
      this.#lastHeartbeatResponseAtMs = environment.clock.monotonicMs()
      // A standby reports its point, the latest consistent state on its disk. A controller ignores that report unless it is
      // dated by the controller's own clock. So the standby reports again as soon as it has a new controller's time.
      if (response.controllerTime?.term !== this.#controllerTime?.term) this.#isHeartbeatDue = true
      this.#controllerTime = response.controllerTime
      this.#isFenced = response.fenced
      this.#mayShutDown = response.mayShutDown
      if (response.probesPeers) this.#prober.start()
      run.recordSuccess()
    } catch (thrown) {
      run.recordFailure(thrown)
      if (tasks.isStopped) return
      const error = toVltavaError(thrown)
      const reason = FATAL_ERRORS[error.code]
      if (reason !== undefined) {
        environment.process.fail(reason, error)
        return
      }
      environment.log.warn('heartbeat-failed', { code: error.code, reason: messageWithCauses(error) })
    }
  }
}
