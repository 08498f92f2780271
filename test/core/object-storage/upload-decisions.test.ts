import { describe, expect, it } from 'vitest'
import { planRetention } from '../../../src/core/log/retention.ts'
import type { ManifestEntry } from '../../../src/core/object-storage/manifest.ts'
import {
  objectRetentionCause,
  UploadBacklog,
  UploadPacer,
  updateKnownObjects,
  uploadTimeOf,
} from '../../../src/core/object-storage/tiering.ts'
import { emptyRange } from '../../../src/model/object-storage/remote-log.ts'

describe('the retention of objects', () => {
  const wallMs = 1_800_000_000_000
  const time = { wallMs, monotonicMs: 5_000, isTrusted: true }
  const OBJECT: ManifestEntry = {
    name: 'a',
    level: 0,
    baseOffset: 0,
    endOffset: 10,
    sizeBytes: 100,
    objectCount: 1,
    maxTimestampMs: -1,
    writtenAtMs: wallMs,
    indexBytes: 1,
    producerStateBytes: 1,
  }

  it.each([
    ['exactly retention.ms old', wallMs - 1_000, 1_000, null, true, null],
    ['1 ms older', wallMs - 1_001, 1_000, null, true, 'retention.ms'],
    ['a huge retention.ms', 0, Number.MAX_SAFE_INTEGER - 1, null, true, null],
    ['a future timestamp', wallMs * 2, 1_000, null, true, null],
    ['a future timestamp that is known for long', wallMs * 2, 499, null, true, 'retention.ms'],
    ['a clock in doubt', 0, 1_000, null, false, null],
    ['exactly retention.bytes left', wallMs, null, 50, true, 'retention.bytes'],
    ['1 byte too few left', wallMs, null, 51, true, null],
  ])(
    'OBJ-09: %s -> the same in both tiers',
    (_, maxTimestampMs, retentionMs, retentionBytes, isTrusted, cause) => {
      const limits = { retentionMs, retentionBytes, time: { ...time, isTrusted } }
      const oldest = { ...OBJECT, maxTimestampMs, knownSinceMs: 4_500 }
      const segments = [oldest, { ...oldest, baseOffset: 10, endOffset: 20, sizeBytes: 50 }]
      expect(planRetention({ segments, logStartOffset: 0, deletableBelow: 10 }, limits)?.cause ?? null).toBe(
        cause,
      )
      expect(
        objectRetentionCause(oldest, { leftBytes: 50, known: { endOffset: 10, sinceMs: 4_500 } }, limits),
      ).toBe(cause)
    },
  )

  it.each([
    [true, true, 'retention.ms'],
    [false, true, null],
    [true, false, null],
  ])(
    'OBJ-09: no timestamps; clock trusted at the upload: %s, and now: %s -> %s',
    (wasTrusted, isTrusted, cause) => {
      const writtenAtMs = uploadTimeOf({ ...time, wallMs: wallMs - 9_000, isTrusted: wasTrusted })
      const limits = { retentionMs: 1_000, retentionBytes: null, time: { ...time, isTrusted } }
      const known = { endOffset: 9, sinceMs: 0 }
      expect(objectRetentionCause({ ...OBJECT, writtenAtMs }, { leftBytes: 0, known }, limits)).toBe(cause)
    },
  )

  it('the known objects -> keep their time until they are deleted', () => {
    const known = updateKnownObjects(null, { ...emptyRange(0), endOffset: 10 }, 1)
    expect(updateKnownObjects(known, { ...emptyRange(9), endOffset: 20 }, 2)).toEqual({
      endOffset: 10,
      sinceMs: 1,
    })
    expect(updateKnownObjects(known, { ...emptyRange(10), endOffset: 20 }, 3)).toEqual({
      endOffset: 20,
      sinceMs: 3,
    })
  })
})

describe('UploadBacklog', () => {
  const policy = { objectBytes: 100, intervalMs: 1_000 }

  it.each([
    ['nothing waits', { startOffset: 4, endOffset: 4, sizeBytes: 100 }, 1_000, false],
    ['few new bytes', { startOffset: 5, endOffset: 9, sizeBytes: 99 }, 999, false],
    ['a full object', { startOffset: 5, endOffset: 9, sizeBytes: 100 }, 0, true],
    ['the interval has passed', { startOffset: 5, endOffset: 9, sizeBytes: 1 }, 1_000, true],
    ['a record of an earlier leader', { startOffset: 4, endOffset: 9, sizeBytes: 1 }, 0, true],
  ])('%s', (_, extent, nowMs, isDue) => {
    const backlog = new UploadBacklog(5)
    backlog.update(extent, 0)
    expect(backlog.isDue(policy, nowMs)).toBe(isDue)
  })

  it('a long backlog drains -> its age is never too low, and stays close', () => {
    const backlog = new UploadBacklog(0)
    for (let ms = 0; ms < 1_000; ms++) backlog.update({ startOffset: 0, endOffset: ms + 1, sizeBytes: 1 }, ms)
    for (let startOffset = 0; startOffset <= 1_000; startOffset += 50) {
      backlog.update({ startOffset, endOffset: 1_000, sizeBytes: 1 }, 1_000)
      expect(backlog.ageMs(1_000)).toBeGreaterThanOrEqual(1_000 - startOffset)
      expect(backlog.ageMs(1_000)).toBeLessThan(1_150 - startOffset)
    }
  })
})

describe('UploadPacer', () => {
  it('OBJ-27: pieces after an idle time -> evenly spaced; a higher limit applies to the next piece', () => {
    const pacer = new UploadPacer()
    for (const nowMs of [0, 60_000])
      expect([1, 2, 3].map(() => pacer.reserve(100, 1_000, nowMs))).toEqual([80, 180, 280])
    expect(pacer.reserve(1e6, Number.MAX_SAFE_INTEGER, 60_000)).toBe(0)
  })
})
