import { describe, expect, it } from 'vitest'
import { seededRandom } from '../../../../src/base/random.ts'
import type { ClusterImage } from '../../../../src/core/metadata/cluster-image.ts'
import {
  decideAlterBrokerConfigs,
  decideAlterTopicConfigs,
} from '../../../../src/core/metadata/decisions/decide-configs.ts'
import { decideCreateTopic } from '../../../../src/core/metadata/decisions/decide-topics.ts'
import type { ConfigEntry } from '../../../../src/core/metadata/settings/topic-configs.ts'
import { clusterOf, contextOf, decided } from '../cluster-fixture.ts'

const EMPTY = clusterOf([1, 2])
const WAITS = { name: 'retention.wait.for.queues', value: 'true' }
const COMPACT = { name: 'cleanup.policy', value: 'compact,delete' }

function contextWith(image: ClusterImage) {
  return { ...contextOf(image), random: seededRandom(1) }
}

function create(image: ClusterImage, configs: readonly ConfigEntry[]) {
  return decided(
    image,
    decideCreateTopic(contextWith(image), {
      name: 'jobs',
      partitions: 1,
      replicationFactor: null,
      configs,
    }),
  )
}

function alter(image: ClusterImage, change: ConfigEntry) {
  return decided(
    image,
    decideAlterTopicConfigs(contextWith(image), {
      topic: 'jobs',
      changes: [change],
      validateOnly: false,
    }),
  )
}

function compactByDefault(image: ClusterImage) {
  const changes = [{ name: 'log.cleanup.policy', value: 'compact' }]
  return decided(
    image,
    decideAlterBrokerConfigs(contextWith(image), { name: '', changes, validateOnly: false }),
  )
}

describe('retention.wait.for.queues', () => {
  it.each([
    ['at creation', () => create(EMPTY, [WAITS, COMPACT])],
    ['that is set later', () => alter(create(EMPTY, [WAITS]), COMPACT)],
    ['that was set before', () => alter(create(EMPTY, [COMPACT]), WAITS)],
    ['as an earlier default', () => create(compactByDefault(EMPTY), [WAITS])],
    ['as a later default', () => compactByDefault(create(EMPTY, [WAITS]))],
  ])('compaction %s -> refused', (_name, change) => {
    expect(change).toThrow('Topic jobs cannot both wait for queues and be compacted')
  })
})
