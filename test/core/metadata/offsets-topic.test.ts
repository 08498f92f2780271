import { expect, it } from 'vitest'
import { seededRandom } from '../../../src/base/random.ts'
import { type ClusterImage, topicNamed } from '../../../src/core/metadata/cluster-image.ts'
import { decideAlterTopicConfigs } from '../../../src/core/metadata/decisions/decide-alter-configs.ts'
import {
  decideOffsetsTopic,
  decideTransactionsTopic,
} from '../../../src/core/metadata/decisions/decide-coordinator-topic.ts'
import { checkMetadataVersion, downgradeRecords } from '../../../src/core/metadata/readable-records.ts'
import { OFFSETS_TOPIC } from '../../../src/model/group-names.ts'
import { TRANSACTIONS_TOPIC } from '../../../src/model/topic-name.ts'
import { clusterOf, contextOf, decided } from './cluster-fixture.ts'

const decide = (image: ClusterImage) =>
  decideOffsetsTopic(
    { ...contextOf(image), random: seededRandom(1) },
    { partitions: 2, replicationFactor: null },
  )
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

it('the internal topic: a node of 0.1.0 -> holds it back, or is refused after it', () => {
  const image = clusterOf([1, 2, 3])
  expect(() => downgradeRecords(decide(image).records, () => [3])).toThrow(/Node 3 .* upgrade/)
  expect(() => checkMetadataVersion(withGroups(image), { nodeId: 4, metadataVersion: 0 })).toThrow(
    'Start node 4',
  )
})

const decideTransactions = (image: ClusterImage) =>
  decideTransactionsTopic(
    { ...contextOf(image), random: seededRandom(1) },
    { partitions: 2, replicationFactor: null },
  )

it('the transactions topic: a node without transactions -> holds it back, or is refused after it', () => {
  const image = clusterOf([1, 2, 3])
  const decision = decideTransactions(image)
  // The last version without transactions.
  const metadataVersion = 15
  expect(() =>
    downgradeRecords(decision.records, (version) => (version > metadataVersion ? [3] : [])),
  ).toThrow(/Node 3 .* upgrade/)
  expect(() => checkMetadataVersion(decided(image, decision), { nodeId: 4, metadataVersion })).toThrow(
    'Start node 4',
  )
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
