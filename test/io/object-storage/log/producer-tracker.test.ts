import { describe, expect, it } from 'vitest'
import { writeBaseOffsetAndEpoch } from '../../../../src/formats/record/batch-format.ts'
import {
  decodeProducerState,
  ProducerTracker,
} from '../../../../src/io/object-storage/log/producer-tracker.ts'
import { decodeProducers } from '../../../../src/io/storage/state/producer-snapshot.ts'
import { cpu } from '../../storage/fixtures.ts'
import { abort, commit, data, plain } from '../../storage/transactions/transaction-fixtures.ts'

const OWNER = { cpu, directory: 'own/' }
const EXPIRATION_MS = 1_000

/** Each batch becomes an object, `intervalMs` after the one before. */
function stateAfter(batches: readonly Uint8Array[], intervalMs = 0): Uint8Array | null {
  let previous: Uint8Array | null = null
  for (const [baseOffset, batch] of batches.entries()) {
    const wallMs = baseOffset * intervalMs
    const tracker: ProducerTracker = new ProducerTracker({
      ...OWNER,
      previous,
      wallMs,
      expirationMs: EXPIRATION_MS,
    })
    writeBaseOffsetAndEpoch(batch, 0, { baseOffset, leaderEpoch: 3 })
    tracker.apply(batch, 0)
    previous = tracker.encode(baseOffset + 1)
  }
  return previous
}

const decode = (bytes: Uint8Array | null) => decodeProducers(decodeProducerState(bytes, OWNER)!.snapshot, 0)!

describe('the producer state of an object', () => {
  it('OBJ-17: transactions across objects -> only the open ones are kept, with their first offsets', () => {
    expect(decode(stateAfter([data(1), data(2), data(3), abort(1), commit(3), plain()]))).toMatchObject({
      endOffset: 6,
      leaderEpoch: 3,
      transactions: { open: [{ producerId: 2, firstOffset: 1 }], ended: [], aborted: { recent: [] } },
    })
  })

  it.each([
    [10, 100, [1, 2]],
    [11, 100, [1]],
    [1, 1e9, [1, 2]],
  ])('idle for %i objects, %i ms apart -> the producers %j remain', (count, intervalMs, expected) => {
    const batches = [data(1), data(2), commit(2), ...Array.from({ length: count }, plain)]
    const { entries } = decode(stateAfter(batches, intervalMs))
    expect([...entries].map(([producerId]) => producerId)).toEqual(expected)
  })

  it('OBJ-24: read by a restored partition -> no producers', () => {
    expect(decodeProducerState(stateAfter([data(1)]), { cpu, directory: 'restored/' })).toBeNull()
  })

  it.each(['{', 'null', '{"owner":"own/","savedAtMs":0,"snapshot":{}}'])(
    'the content %s -> an error',
    (json) => {
      expect(() => decodeProducerState(cpu.encodeUtf8(json), OWNER)).toThrow(/cannot be read/)
    },
  )
})
