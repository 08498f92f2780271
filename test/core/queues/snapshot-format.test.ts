import { describe, expect, it } from 'vitest'
import type { RecordRange } from '../../../src/core/queues/record-ranges.ts'
import { decodeShareState, encodeShareState, withinLog } from '../../../src/core/queues/snapshot.ts'
import {
  SHARE_LOCKS_MAX,
  SHARE_SNAPSHOT_MAX_BYTES,
  SHARE_STATE_RANGES_MAX,
} from '../../../src/model/limits.ts'
import { shareStateAt } from '../../../src/model/queues/share-state.ts'
import { cpu, errorOf } from '../../formats/record/batches.ts'

const range = (firstOffset: number, lastOffset: number, rest: Partial<RecordRange> = {}): RecordRange => ({
  firstOffset,
  lastOffset,
  state: 'available',
  deliveryCount: 1,
  wasAbandoned: false,
  dueMs: 0,
  lock: null,
  reason: null,
  ...rest,
})
const at = (nowMs: number, wallMs: number) => ({ cpu, nowMs, wallMs })
const SNAPSHOT = {
  endOffset: 20,
  leaderEpoch: 3,
  epochs: [{ epoch: 2, startOffset: 0 }],
  ranges: [
    range(5, 6, { wasAbandoned: true }),
    range(8, 8, { state: 'backoff', deliveryCount: 2, dueMs: 60 }),
    range(9, 9, { state: 'archiving', reason: { error: 'é', cause: null } }),
  ],
}

describe('the stored form', () => {
  it('a snapshot -> these bytes, and back', () => {
    const state = encodeShareState(SNAPSHOT, at(10, 50))
    expect(Buffer.from(state.snapshot).toString('hex')).toBe(
      '000664020400060a04080202020204640002040204c3a901',
    )
    expect(state).toMatchObject({
      startOffset: 5,
      endOffset: 20,
      availableCount: 2,
      backoffCount: 1,
      archivingCount: 1,
    })
    expect(decodeShareState(state, at(10, 50))).toEqual(SNAPSHOT)
  })

  it.each([
    [70, { state: 'backoff', dueMs: 1_030 }],
    [100, { state: 'available', dueMs: 0 }],
    [-86_400_000, { state: 'backoff', dueMs: 1_050 }],
  ])("the next leader's wall clock shows %i -> %o", (wallMs, expected) => {
    expect(
      decodeShareState(encodeShareState(SNAPSHOT, at(10, 50)), at(1_000, wallMs)).ranges[1],
    ).toMatchObject(expected)
  })

  it('cut off anywhere, or of a newer version -> refused', () => {
    const state = encodeShareState(SNAPSHOT, at(10, 50))
    const decode = (snapshot: Uint8Array) =>
      errorOf(() => decodeShareState({ ...state, snapshot }, at(0, 0))).message
    for (let length = 1; length < state.snapshot.length; length++)
      expect(decode(state.snapshot.subarray(0, length))).toContain('malformed')
    expect(decode(Uint8Array.of(2))).toContain('Upgrade the broker')
  })

  it('the most ranges, with the largest numbers and reasons -> within the limit, and the first reasons survive', () => {
    const reason = { error: '€'.repeat(1_000), cause: null }
    const ranges = Array.from({ length: SHARE_STATE_RANGES_MAX + SHARE_LOCKS_MAX }, (_, i) =>
      range(i * 2 ** 38, i * 2 ** 38 + 2 ** 36, {
        deliveryCount: 999,
        ...(i < 1_000 ? { state: 'archiving', reason } : { state: 'backoff', dueMs: 1e8 }),
      }),
    )
    const state = encodeShareState({ ...SNAPSHOT, endOffset: Number.MAX_SAFE_INTEGER, ranges }, at(0, 0))
    expect(state.snapshot.length).toBeLessThan(SHARE_SNAPSHOT_MAX_BYTES)
    const decoded = decodeShareState(state, at(0, 0)).ranges
    expect([decoded[0]!.reason, decoded[999]!.reason!.error]).toEqual([
      reason,
      expect.stringContaining('reason was lost'),
    ])
  })
})

describe('a state and the log of a new leader', () => {
  const epochsOf = (text: string) =>
    text
      .split(' ')
      .map((entry) => ({ epoch: Number(entry.split('@')[0]), startOffset: Number(entry.split('@')[1]) }))

  it.each([
    ['0@0', '0@0 1@100', 0, 100],
    ['0@0', '0@0 1@150', 0, 100],
    ['0@0', '0@0 1@60', 0, 60],
    ['0@0 2@40', '0@0 3@70', 0, 40],
    ['0@0 2@40', '0@0 1@30 3@70', 0, 30],
    ['0@0', '1@0', 0, 0],
    ['0@0', '4@120', 120, 100],
  ])(
    'Q-25: delivered up to 100 from %s, the log has %s from %i -> continues at %i',
    (stored, log, logStartOffset, endOffset) => {
      const snapshot = { endOffset: 100, leaderEpoch: 2, epochs: epochsOf(stored), ranges: [range(35, 65)] }
      const state = withinLog(snapshot, { logStartOffset, logEndOffset: 200, epochs: epochsOf(log) })
      expect(state).toEqual({
        endOffset,
        ranges: endOffset > 35 ? [range(35, Math.min(65, endOffset - 1))] : [],
      })
    },
  )

  it('a reset beyond the log end -> continues at the log end', () => {
    const snapshot = decodeShareState(shareStateAt(500), at(0, 0))
    expect(
      withinLog(snapshot, { logStartOffset: 0, logEndOffset: 200, epochs: epochsOf('0@0') }).endOffset,
    ).toBe(200)
  })
})
