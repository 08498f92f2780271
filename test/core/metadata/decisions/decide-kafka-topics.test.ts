import { describe, expect, it } from 'vitest'
import { seededRandom } from '../../../../src/base/random.ts'
import { decideAlterTopicConfigs } from '../../../../src/core/metadata/decisions/decide-alter-configs.ts'
import { decideCreateTopic } from '../../../../src/core/metadata/decisions/decide-create-topic.ts'
import { KAFKA_TOPICS_METADATA_VERSION } from '../../../../src/model/metadata-format-changes.ts'
import { clusterOf, contextOf, decided } from '../cluster-fixture.ts'

const EMPTY = clusterOf([1, 2])

function create(name: string, config: string | null, outdated: readonly number[]) {
  const context = { ...contextOf(EMPTY), random: seededRandom(1), nodesBelowVersion: () => outdated }
  const configs = config === null ? [] : [entryOf(config)]
  return decided(EMPTY, decideCreateTopic(context, { name, partitions: 1, replicationFactor: null, configs }))
}

function alter(config: string, outdated: readonly number[], validateOnly = false) {
  const image = create('orders', null, [])
  const context = { ...contextOf(image), nodesBelowVersion: () => outdated }
  const request = { topic: 'orders', changes: [entryOf(config)], validateOnly }
  return decided(image, decideAlterTopicConfigs(context, request))
}

function entryOf(config: string): { name: string; value: string } {
  const [name = '', value = ''] = config.split('=')
  return { name, value }
}

const refusalOf = (what: string) =>
  expect.objectContaining({
    code: 'UNSUPPORTED_VERSION',
    message: `${what} needs a newer release on every node. Upgrade these nodes first: 2.`,
  })

describe('topics during an upgrade', () => {
  it.each(['__x', '-x'])('the name %s -> waits for older nodes, then locks them out', (name) => {
    expect(() => create(name, null, [2])).toThrow(refusalOf(`The topic name "${name}"`))
    expect(create(name, null, []).metadataVersion).toBe(KAFKA_TOPICS_METADATA_VERSION)
  })

  it.each([
    'max.message.bytes=8388609',
    'segment.bytes=16383',
    'compression.type=gzip',
    'message.timestamp.type=LogAppendTime',
    'message.timestamp.before.max.ms=3600000',
    'message.timestamp.difference.max.ms=1',
  ])('%s -> waits for older nodes, then locks them out', (config) => {
    expect(() => create('orders', config, [2])).toThrow(refusalOf(config))
    expect(() => alter(config, [2], true)).toThrow(refusalOf(config))
    for (const image of [create('orders', config, []), alter(config, [])])
      expect(image.metadataVersion).toBe(KAFKA_TOPICS_METADATA_VERSION)
  })

  it.each([
    'max.message.bytes=8388608',
    'compression.type=producer',
    'message.timestamp.type=CreateTime',
    'message.timestamp.before.max.ms=9223372036854775807',
    'message.timestamp.after.max.ms=3600000',
    'segment.jitter.ms=5',
    'cleanup.policy=',
  ])('%s -> is stored at once, and a rollback stays possible', (config) => {
    for (const image of [create('_orders', config, [2]), alter(config, [2]), alter(config, [])])
      expect(image.metadataVersion).toBe(EMPTY.metadataVersion)
  })
})
