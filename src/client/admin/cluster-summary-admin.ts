// `client.admin.surveys`. A *survey* is one request for the status of many topics, logs or groups of a broker.
import type { Api, ResponseOf } from '../../formats/protocol/api.ts'
import {
  type GroupHistoryResponse,
  surveyBroker,
  surveyGroupHistory,
  surveyLags,
  surveyLogs,
  surveyTopics,
  surveyTraffic,
} from '../../formats/protocol/surveys.ts'
import { toVltavaError, VltavaError } from '../../model/errors.ts'
import type { MetadataOffset, NodeId } from '../../model/ids.ts'
import { ANY_BROKER, type Attempt, type Call, fetchMetadata, toBroker } from '../cluster/call.ts'
import type { ClientContext } from '../cluster/client-context.ts'
import type { BrokerView, MetadataResponse } from '../cluster/cluster-view.ts'
import { Coordinator } from '../cluster/coordinator.ts'
import { type AbortOptions, SIGNAL_OPTION } from '../common/abort.ts'
import {
  booleanOption,
  requireNonNegativeInteger,
  requireTopicName,
  resolveOptions,
} from '../common/options.ts'
import { startCall, type TimeoutOptions } from './admin-call.ts'
import { requireGroupId } from './config-calls.ts'
import type { GroupVerdict } from './group-description.ts'
import { freshestMetadata } from './metadata-freshness.ts'

/** Timeout per request; short, because the console polls again soon. */
const TIMEOUT_MS = 5_000

const SURVEY_OPTIONS = { signal: SIGNAL_OPTION } as const
const LAGS_OPTIONS = { withQueues: booleanOption(false), ...SURVEY_OPTIONS } as const

/** The resource usage and traffic of one broker. */
export type BrokerStats = ResponseOf<typeof surveyBroker>
/** How many partitions of a topic are offline or short of replicas. */
export type TopicHealth = NonNullable<ResponseOf<typeof surveyTopics>['topics']>[number]

/** The traffic counters of one broker, and their growth in the last hour. */
export interface BrokerTraffic extends ResponseOf<typeof surveyTraffic> {
  /** When the last of `steps` ended, by the client's clock. */
  readonly receivedAtMs: number
}

/** The result of `surveys.topics`. */
export interface TopicHealthSnapshot {
  /** The metadata offset that the summary reflects. */
  readonly metadataOffset: MetadataOffset
  /** Sorted by name, including the internal topics. */
  readonly topics: readonly TopicHealth[]
}

type GroupLagsResponse = ResponseOf<typeof surveyLags>

/** The lag and health of the groups that one broker coordinates. */
export interface GroupLagSummary extends Omit<GroupLagsResponse, 'groups'> {
  readonly groups: readonly (Omit<GroupLagsResponse['groups'][number], 'verdict' | 'isFallingBehind'> & {
    readonly verdict: GroupVerdict
  })[]
}

/** One broker's part of a survey. */
export interface BrokerResult<Response> extends BrokerView {
  /** The broker's response; null if it failed. */
  readonly answer: Response | null
  /** Why there is no response; otherwise null. */
  readonly error: VltavaError | null
}

/** Cluster summaries for the console: `client.admin.surveys`. Unstable: they may change in any release. */
export class ClusterSummaryAdmin {
  readonly #context: ClientContext

  constructor(context: ClientContext) {
    this.#context = context
  }

  /** Asks every broker for its current statistics. A broker that fails has an `error` instead of an `answer`. */
  brokers(options: AbortOptions = {}): Promise<readonly BrokerResult<BrokerStats>[]> {
    return this.#queryBrokers('surveys.brokers', options, surveyBroker, {})
  }

  /**
   * Summarizes the health of every topic.
   * @param last the previous result, which is returned as is if the metadata has not changed
   */
  async topics(
    last: TopicHealthSnapshot | null = null,
    options: AbortOptions = {},
  ): Promise<TopicHealthSnapshot> {
    const call = this.#startCall(options, 'surveys.topics')
    const knownOffset =
      last === null
        ? null
        : requireNonNegativeInteger(last.metadataOffset, 'surveys.topics: last.metadataOffset')
    return await call.exchange(ANY_BROKER, async ({ send }) => {
      const body = await send(surveyTopics, { knownOffset })
      call.view.rejectStaleMetadata(body)
      call.view.observeMetadataOffset(body.metadataOffset)
      if (body.topics === null && last !== null) return last
      return { ...body, topics: (body.topics ?? []).toSorted((a, b) => (a.name < b.name ? -1 : 1)) }
    })
  }

  /** The brokers, and the partitions and config overrides of all topics, from one moment. Stale if `controllerId` is null. */
  async metadata(options: TimeoutOptions = {}): Promise<MetadataResponse> {
    const call = startCall(this.#context, options, 'surveys.metadata')
    return await freshestMetadata(call, null)
  }

  /** Asks every broker for the sizes of the logs that it leads, of one topic or, with null, of all. */
  async logs(
    topic: string | null,
    options: AbortOptions = {},
  ): Promise<readonly BrokerResult<ResponseOf<typeof surveyLogs>>[]> {
    const request = {
      topic: topic === null ? null : requireTopicName(topic, 'surveys.logs'),
      everyReplica: false,
    }
    return await this.#queryBrokers('surveys.logs', options, surveyLogs, request, mayLead)
  }

  /** Asks one broker for the size of every replica that it hosts. The list is empty if the broker is not registered. */
  async replicas(
    broker: NodeId,
    options: AbortOptions = {},
  ): Promise<readonly BrokerResult<ResponseOf<typeof surveyLogs>>[]> {
    const method = 'surveys.replicas'
    const only = requireNonNegativeInteger(broker, `${method}: the broker`)
    const request = { topic: null, everyReplica: true }
    return await this.#queryBrokers(method, options, surveyLogs, request, ({ brokerId }) => brokerId === only)
  }

  /** Asks every broker for the lag of the consumer groups that it coordinates, and with `withQueues` of its queues. */
  async lags(
    options: AbortOptions & { readonly withQueues?: boolean } = {},
  ): Promise<readonly BrokerResult<GroupLagSummary>[]> {
    const { withQueues, ...rest } = resolveOptions(LAGS_OPTIONS, options, 'surveys.lags')
    const request = withQueues ? { withQueues } : {}
    const brokers = await this.#queryBrokers('surveys.lags', rest, surveyLags, request, mayLead)
    return brokers.map((broker) => ({ ...broker, answer: broker.answer && toGroupLagSummary(broker.answer) }))
  }

  /** Asks every broker for its traffic in the last hour, of one topic or, with null, of all. */
  async traffic(
    topic: string | null,
    options: AbortOptions = {},
  ): Promise<readonly BrokerResult<BrokerTraffic>[]> {
    const request = { topic: topic === null ? null : requireTopicName(topic, 'surveys.traffic') }
    const call = this.#startCall(options, 'surveys.traffic')
    return await askBrokers(call, async ({ send }) => {
      const body = await send(surveyTraffic, request)
      return { ...body, receivedAtMs: this.#context.environment.clock.wallMs() }
    })
  }

  /**
   * Asks the coordinator of a group or a queue for its last hour.
   * @throws VltavaError GROUP_ID_NOT_FOUND
   */
  async groupHistory(group: string, options: AbortOptions = {}): Promise<GroupHistoryResponse> {
    const groupId = requireGroupId(group, 'surveys.groupHistory')
    const call = this.#startCall(options, 'surveys.groupHistory')
    return await call.send(
      surveyGroupHistory,
      { groupId },
      new Coordinator(this.#context, groupId, { create: false }),
    )
  }

  #startCall(options: AbortOptions, method: string): Call {
    const { signal } = resolveOptions(SURVEY_OPTIONS, options, method)
    return startCall(this.#context, { timeoutMs: TIMEOUT_MS, signal }, method)
  }

  async #queryBrokers<Request, Response>(
    method: string,
    options: AbortOptions,
    api: Api<Request, Response>,
    request: Request,
    isAsked?: (broker: BrokerView) => boolean,
  ): Promise<readonly BrokerResult<Response>[]> {
    const call = this.#startCall(options, method)
    return await askBrokers(call, ({ send }) => send(api, request), isAsked)
  }
}

/** A standby only keeps copies of the partitions, so it leads no log and coordinates no group. */
function mayLead({ isStandby }: BrokerView): boolean {
  return !isStandby
}

async function askBrokers<Response>(
  call: Call,
  ask: (attempt: Attempt) => Promise<Response>,
  isAsked: (broker: BrokerView) => boolean = () => true,
): Promise<readonly BrokerResult<Response>[]> {
  const { brokers } = await fetchMetadata(call, [])
  const query = async (broker: BrokerView): Promise<BrokerResult<Response>> => {
    try {
      // Skip fenced brokers: connecting to a dead host would delay the result.
      if (broker.fenced) throw new VltavaError('BROKER_FENCED')
      return { ...broker, answer: await call.exchange(toBroker(broker, TIMEOUT_MS), ask), error: null }
    } catch (error) {
      return { ...broker, answer: null, error: toVltavaError(error) }
    }
  }
  const queried = brokers.filter(isAsked)
  return await call.abort.step(() =>
    Promise.all(queried.toSorted((a, b) => a.brokerId - b.brokerId).map(query)),
  )
}

function toGroupLagSummary(response: GroupLagsResponse): GroupLagSummary {
  const groups = response.groups.map(({ isFallingBehind, ...group }) => ({
    ...group,
    verdict: isFallingBehind ? ('falling behind' as const) : group.verdict,
  }))
  return { ...response, groups }
}
