import { expect, it } from 'vitest'
import { segmentRollBytes, segmentRollMs } from '../../../src/core/log/retention.ts'
import { LOG_SETTINGS_DEFAULT } from '../../../src/io/storage/partition-log/log-context.ts'

const MIB = 2 ** 20
const GIB = 2 ** 30

it.each([
  [{}, GIB, GIB],
  [{ retentionBytes: MIB, cleanupDeletes: false }, GIB, GIB],
  [{ retentionBytes: MIB }, undefined, GIB],
  [{ retentionBytes: MIB }, 32 * MIB, MIB / 4],
  [{ retentionBytes: MIB }, 100 * GIB, 100 * MIB],
  [{ retentionBytes: 8 * GIB }, 100 * GIB, 512 * MIB],
  [{ retentionBytes: 100 * GIB }, GIB, 64 * MIB],
  [{ retentionBytes: MIB, segmentBytes: 20_000 }, GIB, 20_000],
  [{ retentionWaitsForQueues: true }, 10 * GIB, 10 * MIB],
])('JOB-04: %o on a disk of %s bytes -> segments roll at %i', (settings, diskBytes, expected) => {
  expect(segmentRollBytes({ ...LOG_SETTINGS_DEFAULT, ...settings }, diskBytes)).toBe(expected)
})

it.each([
  [{ retentionMs: null }, 5_000_000],
  [{ retentionMs: 1e9 }, 5_000_000],
  [{ retentionMs: 1_000_000 }, 100_000],
  [{ retentionMs: 1 }, 60_000],
  [{ retentionMs: 1_000_000, cleanupDeletes: false }, 5_000_000],
  [{ retentionMs: 1_000_000, retentionWaitsForQueues: true }, 5_000_000],
])('%o and a segment.ms of 5,000 s -> segments roll after %i ms', (settings, expected) => {
  expect(segmentRollMs({ ...LOG_SETTINGS_DEFAULT, segmentMs: 5_000_000, ...settings })).toBe(expected)
})
