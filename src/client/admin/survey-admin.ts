import { toVltavaError, VltavaError } from '../../model/errors.ts'
import type { MetadataOffset } from '../../model/ids.ts'
import type { Api, ResponseOf } from '../../protocol/api.ts'
import { surveyBroker, surveyLags, surveyLogs, surveyTopics } from '../../protocol/surveys/surveys.ts'
import type { ClientContext } from '../cluster/client-context.ts'
import type { BrokerView } from '../cluster/cluster-view.ts'
import { requireNatural, requireTopicName } from '../common/options.ts'
import type { GroupVerdict } from './group-description.ts'

/** Timeout per request; short, because the console polls again soon. */
const TIMEOUT_MS = 5_000

export type BrokerStats = ResponseOf<typeof surveyBroker>
export type TopicHealth = NonNullable<ResponseOf<typeof surveyTopics>['topics']>[number]

export interface TopicsSurvey {
  readonly metadataOffset: MetadataOffset
  /** Sorted by name, including the internal topic. */
  readonly topics: readonly TopicHealth[]
}

type WireLags = ResponseOf<typeof surveyLags>

export interface LagsSurvey extends Omit<WireLags, 'groups'> {
  readonly groups: readonly (Omit<WireLags['groups'][number], 'verdict' | 'isFallingBehind'> & {
    readonly verdict: GroupVerdict
  })[]
}

export interface BrokerResult<Response> extends BrokerView {
  readonly answer: Response | null
  readonly error: VltavaError | null
}

/** Cluster summaries for the console: `client.admin.surveys`. Unstable: they may change in any release. */
export class SurveyAdmin {
  readonly #context: ClientContext

  constructor(context: ClientContext) {
    this.#context = context
  }

  brokers(): Promise<readonly BrokerResult<BrokerStats>[]> {
    return this.#queryAll(surveyBroker, {})
  }

  /** @param last the previous result, which is returned as is if the metadata has not changed */
  async topics(last: TopicsSurvey | null = null): Promise<TopicsSurvey> {
    const { calls } = this.#context
    const knownOffset =
      last === null ? null : requireNatural(last.metadataOffset, 'surveys.topics: last.metadataOffset')
    return await calls.sendToAny(async (connection, timeoutMs) => {
      if (!connection.supports(surveyTopics))
        throw new VltavaError('BROKER_FENCED', 'The broker runs an earlier release. Finish the upgrade.')
      const { body } = await connection.request(surveyTopics, { knownOffset }, { timeoutMs })
      calls.view.requireCurrent(body)
      calls.view.observeOffset(body.metadataOffset)
      if (body.topics === null && last !== null) return last
      return { ...body, topics: (body.topics ?? []).toSorted((a, b) => (a.name < b.name ? -1 : 1)) }
    }, calls.deadlineMs(TIMEOUT_MS))
  }

  async logs(topic: string | null): Promise<readonly BrokerResult<ResponseOf<typeof surveyLogs>>[]> {
    return await this.#queryAll(surveyLogs, {
      topic: topic === null ? null : requireTopicName(topic, 'surveys.logs'),
    })
  }

  async lags(): Promise<readonly BrokerResult<LagsSurvey>[]> {
    const brokers = await this.#queryAll(surveyLags, {})
    return brokers.map((broker) => ({ ...broker, answer: broker.answer && toLagsSurvey(broker.answer) }))
  }

  async #queryAll<Request, Response>(
    api: Api<Request, Response>,
    request: Request,
  ): Promise<readonly BrokerResult<Response>[]> {
    const { calls, connections } = this.#context
    const { brokers } = await calls.metadata([], calls.deadlineMs(TIMEOUT_MS))
    const query = async (broker: BrokerView): Promise<BrokerResult<Response>> => {
      try {
        // Skip fenced brokers: connecting to a dead host would delay the result.
        if (broker.fenced) throw new VltavaError('BROKER_FENCED')
        const connection = await connections.dial(broker)
        const { body } = await connection.request(api, request, { timeoutMs: TIMEOUT_MS })
        return { ...broker, answer: body, error: null }
      } catch (error) {
        return { ...broker, answer: null, error: toVltavaError(error) }
      }
    }
    return await Promise.all(brokers.toSorted((a, b) => a.brokerId - b.brokerId).map(query))
  }
}

function toLagsSurvey(response: WireLags): LagsSurvey {
  const groups = response.groups.map(({ isFallingBehind, ...group }) => ({
    ...group,
    verdict: isFallingBehind ? ('falling behind' as const) : group.verdict,
  }))
  return { ...response, groups }
}
