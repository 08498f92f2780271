import { describe, expect, it } from 'vitest'
import type { TopicDefaultName } from '../../src/core/metadata/settings/topic-defaults.ts'
import { readConfig } from '../../src/server/config.ts'
import { environmentVariable, nearestSetting } from '../../src/server/setting-names.ts'

const read = (name: TopicDefaultName, value: string) =>
  readConfig({ flags: {}, environment: { [environmentVariable(name)]: value }, file: null }).texts[name]

describe('topic defaults in the configuration of a node', () => {
  it.each<[TopicDefaultName, string, string | null]>([
    ['log.retention.hours', '168\r', '168'],
    ['log.retention.hours', '2w', '336'],
    ['log.retention.ms', '-1', '-1'],
    ['log.retention.ms', '', null],
    ['log.flush.interval.messages', '9223372036854775807', '9007199254740991'],
    ['message.max.bytes', '2MiB', '2097152'],
    ['log.cleanup.policy', 'Delete compact', 'compact,delete'],
    ['log.message.timestamp.type', 'logappendtime', 'LogAppendTime'],
  ])('%s=%j -> %s', (name, value, expected) => {
    expect(read(name, value)).toBe(expected)
  })

  it.each<[TopicDefaultName, string]>([
    ['log.retention.hours', '30m'],
    ['log.retention.ms', '0s'],
    ['min.insync.replicas', '0'],
    ['compression.type', 'zip'],
  ])('%s=%s -> an error that names the source', (name, value) => {
    expect(() => read(name, value)).toThrow(`environment ${environmentVariable(name)}: must be `)
  })

  it("the name of a topic config -> the broker's name is suggested", () => {
    expect(['segment.ms', 'MAX_MESSAGE_BYTES'].map(nearestSetting)).toEqual([
      'log.roll.ms',
      'message.max.bytes',
    ])
  })
})
