import { expect, it } from 'vitest'
import { seededRandom } from '../../src/base/random.ts'
import { type ClusterImage, topicNamed } from '../../src/metadata/cluster-image.ts'
import { decideOffsetsTopic } from '../../src/metadata/decisions/decide-coordinator-topic.ts'
import { checkMetadataVersion, downgradeRecords } from '../../src/metadata/readable-records.ts'
import { OFFSETS_TOPIC } from '../../src/model/group-names.ts'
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
