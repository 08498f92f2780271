import { describe, expect, it } from 'vitest'
import { VltavaError } from '../../src/model/errors.ts'
import { HEADER_BYTES } from '../../src/record/batch-format.ts'
import { RecordCursor } from '../../src/record/record-cursor.ts'
import { PEEK_VARINT_FAILED, peekVarint, writeVarint } from '../../src/record/varint.ts'
import { batchOf, cpu, rawBatch, record, utf8 } from './batches.ts'

/** The fields of the only record, or the fault. */
function outcomeOf(bytes: readonly number[]): unknown {
  try {
    const cursor = new RecordCursor(rawBatch(Uint8Array.from(bytes), { recordsCount: 1 }))
    cursor.next()
    return [
      cursor.offset,
      cursor.timestampMs,
      cursor.key(),
      cursor.value(),
      cursor.headers(cpu),
      cursor.next(),
    ]
  } catch (error) {
    if (!(error instanceof VltavaError)) throw error
    return error.message
  }
}

describe('record cursor', () => {
  it.each([
    record(null),
    record('v', { key: utf8('k') }),
    record('', { headers: [{ key: 'h', value: null }] }),
  ])(
    'any change of a byte of record %# -> the short way ends as the general one, which a padded length takes',
    (input) => {
      const sound = [...batchOf([input]).subarray(HEADER_BYTES)]
      expect(outcomeOf(sound)).toBeInstanceOf(Array)
      for (let at = 0; at < sound.length; at++) {
        for (let byte = 0; byte < (at === 0 ? 0x80 : 0x100); byte++) {
          const changed = sound.with(at, byte)
          const padded = [changed[0]! | 0x80, 0x80, 0, ...changed.slice(1)]
          expect(outcomeOf(changed), changed.join()).toEqual(outcomeOf(padded))
        }
      }
    },
  )

  it('each varint of one or two bytes -> peeked; longer and cut ones are not', () => {
    const bytes = new Uint8Array(3)
    for (let value = -8_200; value <= 8_200; value++) {
      const length = writeVarint(bytes, 0, value)
      expect(peekVarint(bytes, 0)).toBe(length > 2 ? PEEK_VARINT_FAILED : (value << 2) | length)
      expect(peekVarint(bytes.subarray(0, length - 1), 0)).toBe(PEEK_VARINT_FAILED)
    }
  })

  it('a batch within a Buffer -> its values are Buffers on the same memory', () => {
    const message = Buffer.concat([utf8('head'), batchOf([record('value')])])
    const cursor = new RecordCursor(message.subarray(4))
    cursor.next()
    expect(cursor.value()?.toString()).toBe('value')
    expect(cursor.value()?.buffer).toBe(message.buffer)
  })
})
