import { describe, expect, it } from 'vitest'
import type { ClusterImage } from '../../../../src/core/metadata/cluster-image.ts'
import {
  decideAlterTopicConfigs,
  recordsForNewDefaults,
} from '../../../../src/core/metadata/decisions/decide-configs.ts'
import { decideRemoteLogCommits } from '../../../../src/core/metadata/object-storage/decide-remote-log.ts'
import { localRetentionOf } from '../../../../src/core/metadata/settings/topic-configs.ts'
import { checkTopicRules } from '../../../../src/core/metadata/settings/topic-rules.ts'
import {
  emptyRange,
  type RemoteLogCommit,
  type RemoteRange,
} from '../../../../src/model/object-storage/remote-log.ts'
import {
  apply,
  clusterOf,
  contextOf,
  decided,
  id128,
  partition,
  TOPIC,
  withTopic,
} from '../cluster-fixture.ts'

const ON = { 'remote.storage.enable': 'true' }
const OFF = { 'remote.storage.enable': 'false', 'remote.log.delete.on.disable': 'true' }
const COMPACT = { 'cleanup.policy': 'compact,delete' }

function altered(
  image: ClusterImage,
  configs: Readonly<Record<string, string | null>>,
  validateOnly = false,
) {
  const changes = Object.entries(configs).map(([name, value]) => ({ name, value }))
  return decided(
    image,
    decideAlterTopicConfigs(contextOf(image), { topic: `name-of-${TOPIC}`, changes, validateOnly }),
  )
}

function rangeOf(startOffset: number, endOffset: number): RemoteRange {
  return {
    manifest: `${startOffset}-${endOffset}`,
    startOffset,
    endOffset,
    sizeBytes: 1,
    objectCount: 1,
    lastEpoch: 0,
  }
}

const NEXT: RemoteLogCommit = {
  topicId: TOPIC,
  partition: 0,
  leaderEpoch: 0,
  previousVersion: 1,
  range: rangeOf(5, 30),
  appendedFrom: 20,
}
const FIRST: RemoteLogCommit = { ...NEXT, previousVersion: 0, range: rangeOf(5, 20), appendedFrom: 3 }

function committing(image: ClusterImage, partitions: readonly RemoteLogCommit[], brokerId = 1) {
  const decision = decideRemoteLogCommits(contextOf(image), { brokerId, partitions })
  const results = decision.response.partitions.map(({ error, version }) => error?.code ?? version)
  return { results, image: decided(image, decision) }
}

const withoutStore = withTopic(clusterOf([1, 2]), [{ replicas: [1, 2] }])
const local = apply(withoutStore, [{ type: 'object-store-changed', storeId: id128('store') }])
const tiered = altered(local, ON)
const uploaded = committing(tiered, [FIRST]).image

function restored(image: ClusterImage, download: boolean): ClusterImage {
  const source = { restoreId: 'r', directory: 'old/', leaderEpoch: 0, download }
  const remoteLog = { version: 1, range: FIRST.range, source }
  return apply(image, [{ type: 'remote-log-changed', topicId: TOPIC, partition: 0, remoteLog }])
}

describe('commits of a remote log', () => {
  it('OBJ-02: a commit is repeated, at once and after the next one -> each counts once', () => {
    const { results, image } = committing(tiered, [FIRST, FIRST, NEXT, FIRST])
    expect(results).toEqual([1, 1, 2, 'INVALID_UPDATE_VERSION'])
    expect(partition(image).remoteLog).toEqual({ version: 2, range: NEXT.range, source: null })
  })

  it.each<[string, Partial<RemoteLogCommit>]>([
    ['a gap', { appendedFrom: 21 }],
    ['an overlap', { appendedFrom: 19 }],
    ['a higher end without an object', { appendedFrom: null }],
    ['a lower start', { range: rangeOf(4, 30) }],
    ['a lower end', { range: rangeOf(5, 19) }],
    ['no objects for retained offsets', { range: emptyRange(19), appendedFrom: null }],
    ['offsets without a manifest', { range: { ...NEXT.range, manifest: null } }],
  ])('OBJ-06: %s -> refused', (_, change) => {
    expect(committing(uploaded, [{ ...NEXT, ...change }])).toEqual({
      results: ['INVALID_REQUEST'],
      image: uploaded,
    })
  })

  it('OBJ-01: another epoch, broker or partition -> refused, and the rest of the request counts', () => {
    const commits = [
      { ...NEXT, leaderEpoch: 1 },
      { ...NEXT, partition: 1 },
      { ...NEXT, topicId: id128('gone') },
      NEXT,
    ]
    const unknown = 'UNKNOWN_TOPIC_OR_PARTITION'
    expect(committing(uploaded, commits).results).toEqual(['FENCED_LEADER_EPOCH', unknown, unknown, 2])
    expect(committing(uploaded, [NEXT], 2).results).toEqual(['FENCED_LEADER_EPOCH'])
  })

  it('paused uploads -> only the start can move', () => {
    const paused = altered(uploaded, { 'remote.log.copy.disable': 'true' })
    const trim = { ...NEXT, range: rangeOf(9, 20), appendedFrom: null }
    expect(committing(paused, [NEXT, trim]).results).toEqual(['POLICY_VIOLATION', 2])
  })

  it('a restored partition -> keeps its source, and is frozen during a download', () => {
    const { image } = committing(restored(tiered, false), [NEXT])
    expect(partition(image).remoteLog).toMatchObject({ version: 2, source: { restoreId: 'r' } })
    expect(committing(restored(tiered, true), [NEXT]).results).toEqual(['POLICY_VIOLATION'])
  })
})

describe('the configs of tiering', () => {
  it.each<[string, ClusterImage, Record<string, string | null>, RegExp]>([
    ['no store', withoutStore, ON, /Set remote.storage.url/],
    ['tiering a compacted topic', altered(local, COMPACT), ON, /both tiered and compacted/],
    ['compacting a tiered topic', uploaded, COMPACT, /both tiered and compacted/],
    ['compacting restored objects', restored(local, false), COMPACT, /restored records/],
    ['turning it off without consent', uploaded, { 'remote.storage.enable': null }, /delete.on.disable=true/],
    ['turning it off during a restore', restored(tiered, false), OFF, /being restored/],
    [
      'unlimited local retention',
      tiered,
      { 'local.retention.ms': '-1' },
      /no limit.* must not exceed retention.ms/,
    ],
    [
      'more local than total bytes',
      local,
      { ...ON, 'retention.bytes': '9', 'local.retention.bytes': '10' },
      /must not exceed/,
    ],
  ])('%s -> refused, also by a dry run', (_, image, configs, message) => {
    for (const validateOnly of [false, true])
      expect(() => altered(image, configs, validateOnly)).toThrow(message)
  })

  it('an internal topic -> refused', () => {
    const topic = local.topics.get(TOPIC)!
    const configs = new Map(Object.entries(ON))
    const change = { name: topic.name, before: topic, after: { overrides: configs, configs } }
    expect(() => checkTopicRules(local, { ...change, name: '__consumer_offsets' })).toThrow(/internal/)
  })

  it('OBJ-18: a cluster default would compact a tiered topic -> refused', () => {
    const defaults = { 'all-brokers': new Map([['log.cleanup.policy', 'compact']]), node: new Map() }
    expect(() => recordsForNewDefaults(contextOf(tiered), defaults)).toThrow(/both tiered and compacted/)
  })

  it('OBJ-21: off and on again -> the objects are dropped, and an upload from before is refused', () => {
    const image = altered(altered(uploaded, OFF), ON)
    expect(partition(image).remoteLog).toEqual({ version: 2, range: emptyRange(5), source: null })
    expect(committing(image, [NEXT]).results).toEqual(['INVALID_UPDATE_VERSION'])
  })

  it('delete.on.disable on a restored topic that is not tiered -> its history stays', () => {
    expect(partition(altered(restored(local, false), OFF)).remoteLog?.range).toEqual(FIRST.range)
  })

  it('local retention -> that of the whole log, unless it is set', () => {
    const limitsOf = (configs: Record<string, string>) => localRetentionOf(new Map(Object.entries(configs)))
    expect(limitsOf({ 'retention.bytes': '7' })).toEqual({ retentionMs: 604_800_000, retentionBytes: 7 })
    expect(limitsOf({ 'local.retention.ms': '-1', 'local.retention.bytes': '0' })).toEqual({
      retentionMs: null,
      retentionBytes: 0,
    })
  })
})
