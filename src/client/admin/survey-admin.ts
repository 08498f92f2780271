import { toVltavaError, VltavaError } from '../../model/errors.ts'
import type { MetadataOffset } from '../../model/ids.ts'
import type { Api, ResponseOf } from '../../protocol/api.ts'
import { surveyBroker, surveyLags, surveyLogs, surveyTopics } from '../../protocol/surveys/surveys.ts'
import type { ClientContext } from '../cluster/client-context.ts'
import type { BrokerView } from '../cluster/cluster-view.ts'
import { requireNatural, topicGiven } from '../common/options.ts'
import type { GroupVerdict } from './group-description.ts'

/** For each step. The next survey follows soon, so none waits long. */
const TIMEOUT_MS = 5_000

export type BrokerFigures = ResponseOf<typeof surveyBroker>
export type TopicHealth = NonNullable<ResponseOf<typeof surveyTopics>['topics']>[number]

export interface TopicsSurvey {
  readonly metadataOffset: MetadataOffset
  /** Sorted by name, with the internal one. */
  readonly topics: readonly TopicHealth[]
}

type WireLags = ResponseOf<typeof surveyLags>

export interface LagsSurvey extends Omit<WireLags, 'groups'> {
  readonly groups: readonly (Omit<WireLags['groups'][number], 'verdict' | 'isFallingBehind'> & {
    readonly verdict: GroupVerdict
  })[]
}

/** The answer of one broker, or the reason why it gave none. */
export interface Surveyed<Answer> extends BrokerView {
  readonly answer: Answer | null
  readonly error: VltavaError | null
}

/** The summaries that the console shows: `client.admin.surveys`. They follow its needs, and may change with any release. */
export class SurveyAdmin {
  readonly #context: ClientContext

  constructor(context: ClientContext) {
    this.#context = context
  }

  brokers(): Promise<readonly Surveyed<BrokerFigures>[]> {
    return this.#askEach(surveyBroker, {})
  }

  /** @param last comes back as it is while the metadata has not changed */
  async topics(last: TopicsSurvey | null = null): Promise<TopicsSurvey> {
    const { calls } = this.#context
    const knownOffset =
      last === null ? null : requireNatural(last.metadataOffset, 'surveys.topics: last.metadataOffset')
    return await calls.ask(async (connection, timeoutMs) => {
      if (!connection.knows(surveyTopics))
        throw new VltavaError('BROKER_FENCED', 'The broker runs an earlier release. Finish the upgrade.')
      const { body } = await connection.request(surveyTopics, { knownOffset }, { timeoutMs })
      calls.view.requireCurrent(body)
      calls.view.told(body.metadataOffset)
      if (body.topics === null && last !== null) return last
      return { ...body, topics: (body.topics ?? []).toSorted((a, b) => (a.name < b.name ? -1 : 1)) }
    }, calls.deadlineMs(TIMEOUT_MS))
  }

  /** The sizes of the partitions of a topic; with null, of all topics. */
  async logs(topic: string | null): Promise<readonly Surveyed<ResponseOf<typeof surveyLogs>>[]> {
    return await this.#askEach(surveyLogs, {
      topic: topic === null ? null : topicGiven(topic, 'surveys.logs'),
    })
  }

  async lags(): Promise<readonly Surveyed<LagsSurvey>[]> {
    const brokers = await this.#askEach(surveyLags, {})
    return brokers.map((broker) => ({ ...broker, answer: broker.answer && lagsSurveyOf(broker.answer) }))
  }

  async #askEach<Request, Answer>(
    api: Api<Request, Answer>,
    request: Request,
  ): Promise<readonly Surveyed<Answer>[]> {
    const { calls, connections } = this.#context
    const { brokers } = await calls.metadata([], calls.deadlineMs(TIMEOUT_MS))
    const ask = async (broker: BrokerView): Promise<Surveyed<Answer>> => {
      try {
        // The dial to a dead machine would hold up every survey.
        if (broker.fenced) throw new VltavaError('BROKER_FENCED')
        const connection = await connections.dial(broker)
        const { body } = await connection.request(api, request, { timeoutMs: TIMEOUT_MS })
        return { ...broker, answer: body, error: null }
      } catch (error) {
        return { ...broker, answer: null, error: toVltavaError(error) }
      }
    }
    return await Promise.all(brokers.toSorted((a, b) => a.brokerId - b.brokerId).map(ask))
  }
}

function lagsSurveyOf(response: WireLags): LagsSurvey {
  const groups = response.groups.map(({ isFallingBehind, ...group }) => ({
    ...group,
    verdict: isFallingBehind ? ('falling behind' as const) : group.verdict,
  }))
  return { ...response, groups }
}
