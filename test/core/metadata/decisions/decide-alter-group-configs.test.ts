import { expect, it } from 'vitest'
import type { ClusterImage } from '../../../../src/core/metadata/cluster-image.ts'
import { decideAlterGroupConfigs } from '../../../../src/core/metadata/decisions/decide-configs.ts'
import {
  imageOfRecords,
  recordsOfImage,
  snapshotRecordSchema,
} from '../../../../src/core/metadata/image-snapshot.ts'
import { checkGroupConfigValue, GROUP_CONFIGS } from '../../../../src/core/metadata/settings/group-configs.ts'
import { GROUPS_WITH_CONFIGS_MAX } from '../../../../src/model/limits.ts'
import { clusterOf, contextOf, decided } from '../cluster-fixture.ts'

const BOUNDS = {
  groupSessionTimeoutMinMs: 45_000,
  groupSessionTimeoutMaxMs: 60_000,
  groupHeartbeatIntervalMinMs: 5_000,
  groupHeartbeatIntervalMaxMs: 15_000,
  groupAssignmentIntervalMinMs: 0,
  groupAssignmentIntervalMaxMs: 15_000,
  shareSessionTimeoutMinMs: 45_000,
  shareSessionTimeoutMaxMs: 60_000,
  shareHeartbeatIntervalMinMs: 5_000,
  shareHeartbeatIntervalMaxMs: 15_000,
  shareAssignmentIntervalMinMs: 0,
  shareAssignmentIntervalMaxMs: 15_000,
  shareLockDurationMinMs: 15_000,
  shareLockDurationMaxMs: 60_000,
  shareDeliveryCountLimitMin: 2,
  shareDeliveryCountLimitMax: 10,
  shareLockLimitMin: 100,
  shareLockLimitMax: 4_000,
}
const SESSION = 'consumer.session.timeout.ms'
const EMPTY = clusterOf([1, 2, 3])

function alter(image: ClusterImage, groupId: string, value: string | null, validateOnly = false) {
  const request = { groupId, changes: [{ name: SESSION, value }], validateOnly }
  return decideAlterGroupConfigs(contextOf(image), request, BOUNDS)
}

it('set, then deleted -> survives a snapshot, and leaves no entry', () => {
  const image = decided(EMPTY, alter(EMPTY, 'billing', ' 050000'))
  const stored = Array.from(recordsOfImage(image), (record) =>
    snapshotRecordSchema.decode(snapshotRecordSchema.encode(record), 'snapshot'),
  )
  expect([...imageOfRecords(stored).groupConfigs]).toEqual([['billing', new Map([[SESSION, '50000']])]])
  expect(alter(image, 'billing', '50000').records).toEqual([])
  expect(alter(image, 'billing', '55000', true).records).toEqual([])
  expect(decided(image, alter(image, 'billing', null)).groupConfigs.size).toBe(0)
})

it('the most groups have configs -> those may change theirs, and another one may not', () => {
  const configs = new Map([[SESSION, '50000']])
  const groupConfigs = new Map(Array.from({ length: GROUPS_WITH_CONFIGS_MAX }, (_, i) => [`g${i}`, configs]))
  const image = { ...EMPTY, groupConfigs }
  expect(alter(image, 'g0', '55000').records).toHaveLength(1)
  expect(() => alter(image, 'new', '55000', true)).toThrow('At most 10000 groups')
})

it('a name that no group can have -> refused', () => {
  expect(() => alter(EMPTY, 'line\nbreak', '50000')).toThrow('A group name has')
})

it('every group config -> accepts its default', () => {
  for (const [name, spec] of Object.entries(GROUP_CONFIGS))
    expect(checkGroupConfigValue(name, String(spec.default), BOUNDS)).toBe(String(spec.default))
})

it.each([
  ['share.auto.offset.reset', 'by_duration:P1DT0.5S', 'by_duration:P1DT0.5S'],
  ['share.renew.acknowledge.enable', 'FALSE', 'false'],
  ['errors.deadletterqueue.topic.name', ' dlq.orders ', 'dlq.orders'],
])('%s=%s -> stored as %s', (name, value, stored) => {
  expect(checkGroupConfigValue(name, value, BOUNDS)).toBe(stored)
})

it.each([
  [SESSION, '44999', 'group.consumer.min.session.timeout.ms and group.consumer.max.session.timeout.ms'],
  ['consumer.heartbeat.interval.ms', '15001', 'from 5000 to 15000'],
  ['share.auto.offset.reset', 'by_duration:PT', 'ISO 8601'],
  ['errors.deadletterqueue.topic.name', '__x', 'does not begin with'],
  ['errors.deadletterqueue.topic.name', 'x'.repeat(250), 'at most 249'],
  ['constructor', '1', 'Unknown group config'],
])('%s=%s -> refused with "%s"', (name, value, message) => {
  expect(() => checkGroupConfigValue(name, value, BOUNDS)).toThrow(message)
})
