import { describe, expect, it } from 'vitest'
import { HEADER_BYTES } from '../../../src/formats/record/batch-format.ts'
import { RecordCursor } from '../../../src/formats/record/batch-reader.ts'
import { VltavaError } from '../../../src/model/errors.ts'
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

  it('timestamp and offset deltas of one, two and three bytes -> read as written', () => {
    const times = [0, ...Array.from({ length: 16_401 }, (_, i) => i - 8_200)].map((delta) => 10_000 + delta)
    const cursor = new RecordCursor(batchOf(times.map((timestampMs) => record(null, { timestampMs }))))
    const read: number[] = []
    while (cursor.next()) read[cursor.offset] = cursor.timestampMs
    expect(read).toEqual(times)
  })

  it.each([0, 57, 63, 64, 8_180, 8_191, 8_192])(
    'a key or a value of %i bytes -> read as written',
    (length) => {
      const text = 'x'.repeat(length)
      const cursor = new RecordCursor(batchOf([record(text), record(null, { key: utf8(text) })]))
      const read: number[] = []
      while (cursor.next()) read.push(cursor.keyBytes, cursor.valueBytes)
      expect(read).toEqual([-1, length, length, -1])
    },
  )

  it('a batch within a Buffer -> its values are Buffers on the same memory', () => {
    const message = Buffer.concat([utf8('head'), batchOf([record('value')])])
    const cursor = new RecordCursor(message.subarray(4))
    cursor.next()
    expect(cursor.value()?.toString()).toBe('value')
    expect(cursor.value()?.buffer).toBe(message.buffer)
  })
})
