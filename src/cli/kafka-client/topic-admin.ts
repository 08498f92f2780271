// Creates topics, and reads and changes their configs, over Kafka's protocol, for `vltava migrate`.
import { describeConfigsApi, incrementalAlterConfigsApi } from '../../formats/kafka-wire/apis/configs.ts'
import { createTopicsApi } from '../../formats/kafka-wire/apis/topics.ts'
import { ERRORS } from '../../model/error-codes.ts'
import { VltavaError } from '../../model/errors.ts'
import { chunksOf, type KafkaCluster } from './kafka-cluster.ts'

export interface DescribedConfig {
  readonly value: string
  /** Whether the value is set on the topic, inherited from a broker's config, or Kafka's built-in default. */
  readonly origin: 'topic' | 'broker' | 'default'
}

export type DescribedConfigs = ReadonlyMap<string, DescribedConfig>
export type ConfigValues = Readonly<Record<string, string>>

export interface NewTopic {
  readonly name: string
  readonly partitions: number
  readonly replicationFactor: number
  readonly configs: ConfigValues
}

const TOPIC_RESOURCE = 2
const ORIGINS: Readonly<Record<number, DescribedConfig['origin']>> = { 1: 'topic', 5: 'default' }
const TOPICS_PER_REQUEST = 100
const CREATE_TIMEOUT_MS = 30_000

export async function describeTopicConfigs(
  cluster: KafkaCluster,
  topics: readonly string[],
): Promise<ReadonlyMap<string, DescribedConfigs>> {
  const described = new Map<string, DescribedConfigs>()
  for (const names of chunksOf(topics, TOPICS_PER_REQUEST)) {
    const resources = names.map((resourceName) => ({
      resourceType: TOPIC_RESOURCE,
      resourceName,
      configurationKeys: null,
    }))
    await cluster.retrying(async () => {
      for (const result of (await cluster.send(null, [describeConfigsApi, 1, 4], { resources })).results) {
        cluster.check(result, `describe the configs of ${result.resourceName}`)
        const entries = result.configs.flatMap(({ name, value, configSource }) =>
          value === null ? [] : [[name, { value, origin: ORIGINS[configSource] ?? 'broker' }] as const],
        )
        described.set(result.resourceName, new Map(entries))
      }
    })
  }
  return described
}

/** Returns the error of each topic that was refused. A topic that exists counts as created, since a retry may find it. */
export async function createTopics(
  cluster: KafkaCluster,
  topics: readonly NewTopic[],
  { validateOnly = false } = {},
): Promise<ReadonlyMap<string, VltavaError>> {
  const refusals = new Map<string, VltavaError>()
  for (const chunk of chunksOf(topics, TOPICS_PER_REQUEST)) {
    const request = {
      topics: chunk.map(({ name, partitions, replicationFactor, configs }) => ({
        name,
        numPartitions: partitions,
        replicationFactor,
        configs: toEntries(configs),
      })),
      timeoutMs: CREATE_TIMEOUT_MS,
      validateOnly,
    }
    await cluster.retrying(async () => {
      // With ZooKeeper, only the controller creates topics.
      const { controllerId } = cluster.metadata
      const response = await cluster.send(
        controllerId < 0 ? null : controllerId,
        [createTopicsApi, 2, 7],
        request,
      )
      for (const result of response.topics) {
        try {
          if (result.errorCode !== ERRORS.TOPIC_ALREADY_EXISTS.code)
            cluster.check(result, `accept ${result.name}`)
        } catch (error) {
          if (!(error instanceof VltavaError) || error.retriable) throw error
          refusals.set(result.name, error)
        }
      }
    })
  }
  return refusals
}

/** In a request, this stands for the cluster's default. */
export const DEFAULT_REPLICATION_FACTOR = -1

/** The replication factor that a new topic of this name would get by default; null if the cluster would refuse it. */
export async function defaultReplicationFactor(cluster: KafkaCluster, name: string): Promise<number | null> {
  const topic = { name, numPartitions: 1, replicationFactor: DEFAULT_REPLICATION_FACTOR, configs: [] }
  const request = { topics: [topic], timeoutMs: CREATE_TIMEOUT_MS, validateOnly: true }
  const { topics } = await cluster.retrying(() => cluster.send(null, [createTopicsApi, 5, 7], request))
  return topics[0]?.errorCode === 0 ? topics[0].replicationFactor : null
}

export async function setTopicConfigs(
  cluster: KafkaCluster,
  changes: readonly { readonly name: string; readonly configs: ConfigValues }[],
): Promise<void> {
  for (const chunk of chunksOf(changes, TOPICS_PER_REQUEST)) {
    const resources = chunk.map(({ name, configs }) => ({
      resourceType: TOPIC_RESOURCE,
      resourceName: name,
      configs: toEntries(configs),
    }))
    await cluster.retrying(async () => {
      const { responses } = await cluster.send(null, [incrementalAlterConfigsApi, 0, 1], { resources })
      for (const response of responses)
        cluster.check(response, `change the configs of ${response.resourceName}`)
    })
  }
}

function toEntries(configs: ConfigValues): { name: string; value: string }[] {
  return Object.entries(configs).map(([name, value]) => ({ name, value }))
}
