import { expect, it } from 'vitest'
import { seededRandom } from '../../../src/base/random.ts'
import { type ClusterImage, topicNamed } from '../../../src/core/metadata/cluster-image.ts'
import { decideAlterTopicConfigs } from '../../../src/core/metadata/decisions/decide-configs.ts'
import { decideCoordinatorTopic } from '../../../src/core/metadata/decisions/decide-topics.ts'
import { OFFSETS_TOPIC } from '../../../src/model/group-names.ts'
import { TRANSACTIONS_TOPIC } from '../../../src/model/topic-name.ts'
import { clusterOf, contextOf, decided } from './cluster-fixture.ts'

const decide = (image: ClusterImage) =>
  decideCoordinatorTopic({ ...contextOf(image), random: seededRandom(1) }, OFFSETS_TOPIC, {
    partitions: 2,
    replicationFactor: null,
  })
const withGroups = (image: ClusterImage): ClusterImage => decided(image, decide(image))

it.each([
  [[1], 1],
  [[1, 2, 3, 4], 3],
])('the internal topic: brokers %j -> %i replicas, made once', (brokers, count) => {
  const image = withGroups(clusterOf(brokers))
  expect(topicNamed(image, OFFSETS_TOPIC).partitions.map(({ replicas }) => replicas.length)).toEqual([
    count,
    count,
  ])
  expect(decide(image).records).toEqual([])
})

const decideTransactions = (image: ClusterImage) =>
  decideCoordinatorTopic({ ...contextOf(image), random: seededRandom(1) }, TRANSACTIONS_TOPIC, {
    partitions: 2,
    replicationFactor: null,
  })

it.each([
  ['cleanup.policy', 'delete'],
  ['unclean.leader.election.enable', 'true'],
])('the transactions topic: %s=%s -> refused', (name, value) => {
  const before = clusterOf([1, 2, 3])
  const image = decided(before, decideTransactions(before))
  const request = { topic: TRANSACTIONS_TOPIC, changes: [{ name, value }], validateOnly: false }
  expect(() => decideAlterTopicConfigs(contextOf(image), request)).toThrow('transactions depend on it')
})
