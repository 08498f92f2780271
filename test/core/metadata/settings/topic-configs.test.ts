import { describe, expect, it } from 'vitest'
import type { TopicSetting } from '../../../../src/core/metadata/settings/config-values.ts'
import {
  checkTopicConfigs,
  checkTopicConfigValue,
  effectiveMinInsyncReplicas,
  TOPIC_SETTINGS,
  topicConfigOf,
} from '../../../../src/core/metadata/settings/topic-configs.ts'

describe('topic settings', () => {
  it('defaults', () => {
    expect(topicConfigOf(new Map())).toMatchObject({
      minInsyncReplicas: 2,
      uncleanLeaderElection: false,
      maxMessageBytes: 1_048_588,
      cleanupDeletes: true,
      cleanupCompacts: false,
      retentionMs: 604_800_000,
      retentionBytes: null,
      retentionWaitsForQueues: false,
      hasKeyIndex: false,
      segmentBytes: 1_073_741_824,
      segmentMs: 604_800_000,
      indexIntervalBytes: 4_096,
      fileDeleteDelayMs: 60_000,
      flushMessages: 1,
      flushMs: null,
      minCleanableDirtyRatio: 0.5,
      minCompactionLagMs: 0,
      maxCompactionLagMs: null,
      deleteRetentionMs: 86_400_000,
      compressionType: 'producer',
      gzipLevel: -1,
      zstdLevel: 3,
      timestampType: 'CreateTime',
      timestampBeforeMaxMs: null,
      timestampAfterMaxMs: null,
    })
  })

  it('every bound is allowed, what lies beyond it is not', () => {
    for (const [name, setting] of Object.entries(TOPIC_SETTINGS) as [string, TopicSetting][]) {
      const allowed = [setting.default]
      const refused: (string | number | bigint)[] = ['null', '1 0']
      if (setting.type === 'choice') allowed.push(...setting.values)
      if (setting.type === 'integer') {
        allowed.push(setting.min, setting.max)
        refused.push('', '1.5', setting.max === Number.MAX_SAFE_INTEGER ? 2n ** 63n : setting.max + 1)
        refused.push(setting.acceptsLower ? -(2n ** 63n) - 1n : setting.min - 1)
      }
      for (const value of allowed) expect(checkTopicConfigValue(name, `${value}`)).toBe(`${value}`)
      for (const value of refused) {
        expect(() => checkTopicConfigValue(name, `${value}`), `${name}=${value}`).toThrow(
          expect.objectContaining({ code: 'INVALID_CONFIG' }),
        )
      }
    }
  })

  it.each([
    ['max.message.bytes', '2147483647', { maxMessageBytes: 8 * 1024 ** 2 }],
    ['max.message.bytes', '0', { maxMessageBytes: 0 }],
    ['segment.bytes', '14', { segmentBytes: 16 * 1024 }],
    ['flush.ms', '0', { flushMs: 0 }],
    ['retention.ms', '9223372036854775806', { retentionMs: null }],
    ['retention.bytes', '-9223372036854775808', { retentionBytes: null }],
    ['cleanup.policy', '', { cleanupDeletes: false, cleanupCompacts: false }],
    ['message.timestamp.difference.max.ms', '5', { timestampBeforeMaxMs: 5, timestampAfterMaxMs: 5 }],
  ])('%s=%j, which Kafka allows -> %j', (name, value, effect) => {
    expect(topicConfigOf(checkTopicConfigs([{ name, value }]))).toMatchObject(effect)
  })

  it('cleanup.policy: its parts may come in any order', () => {
    const checked = checkTopicConfigs([{ name: 'cleanup.policy', value: 'delete, compact' }])
    expect(topicConfigOf(checked)).toMatchObject({ cleanupDeletes: true, cleanupCompacts: true })
  })

  it.each([
    [
      'min.insync.replicas',
      '0',
      'min.insync.replicas must be a whole number of replicas from 1 to 2147483647, got "0".',
    ],
    [
      'segment.bytes',
      '1GiB',
      'segment.bytes must be a whole number of bytes from 14 to 2147483647, got "1GiB".',
    ],
    ['segment.bytes', '', 'segment.bytes must be a whole number of bytes from 14 to 2147483647, got "".'],
    [
      'cleanup.policy',
      'keep',
      'cleanup.policy must be one of "delete", "compact", "compact,delete", "", got "keep".',
    ],
    [
      'min.cleanable.dirty.ratio',
      '1.5',
      'min.cleanable.dirty.ratio must be a number from 0 to 1, got "1.5".',
    ],
    [
      'max.message.bytes',
      '2048.5',
      'max.message.bytes must be a whole number of bytes from 0 to 2147483647, got "2048.5".',
    ],
    [
      'compression.gzip.level',
      '0',
      'compression.gzip.level must be a whole number from -1 to 9, except 0, got "0".',
    ],
    ['remote.storage.enable', 'yes', 'remote.storage.enable must be one of "true", "false", got "yes".'],
    [
      'retention.hours',
      '1',
      expect.stringMatching(/^Unknown topic setting "retention.hours". Known are .* retention.ms, /),
    ],
    ['toString', '1', expect.stringMatching(/^Unknown topic setting "toString"/)],
  ])('%s=%j is refused with its name, value and range', (name, value, message) => {
    expect(() => checkTopicConfigs([{ name, value }])).toThrow(
      expect.objectContaining({ code: 'INVALID_CONFIG', message }),
    )
  })

  it.each([
    ['min.cleanable.dirty.ratio', '.5', '0.5'],
    ['min.cleanable.dirty.ratio', '1.', '1'],
    ['min.cleanable.dirty.ratio', '1e-2', '0.01'],
    ['min.cleanable.dirty.ratio', '+5.0E-1d', '0.5'],
    ['min.cleanable.dirty.ratio', '-0.0', '0'],
    ['retention.ms', '+007', '7'],
    ['cleanup.policy', 'compact,compact', 'compact'],
    ['message.timestamp.type', 'logappendtime', 'LogAppendTime'],
    ['message.format.version', '0.10.2-IV0', '0.10.2-IV0'],
    ['leader.replication.throttled.replicas', '1:2, 3:4,', '1:2,3:4'],
    ['unclean.leader.election.enable', 'TRUE', 'true'],
    ['cleanup.policy', 'Compact Delete', 'compact,delete'],
    ['segment.bytes', ' 65536\r', '65536'],
  ])('%s=%j as people type it: %s', (name, value, normal) => {
    expect(checkTopicConfigs([{ name, value }])).toEqual(new Map([[name, normal]]))
  })

  it('a setting given twice is refused', () => {
    const twice = { name: 'segment.bytes', value: '65536' }
    expect(() => checkTopicConfigs([twice, twice])).toThrow(/segment.bytes is set twice/)
  })

  it.each([
    ['1', 3, 1],
    ['2', 3, 2],
    ['3', 2, 2],
    ['64', 1, 1],
  ])('min.insync.replicas %s with %i replicas -> %i', (value, replicas, effective) => {
    const config = topicConfigOf(new Map([['min.insync.replicas', value]]))
    expect(effectiveMinInsyncReplicas(config, replicas)).toBe(effective)
  })
})
