import { createHash } from 'node:crypto'
import { describe, expect, it, vi } from 'vitest'
import { createClient } from '../../../src/client/browser.ts'
import { compressionOf, producerEpochOf } from '../../../src/formats/record/batch-format.ts'
import { readRecords } from '../../../src/formats/record/batch-reader.ts'
import { validateBatches } from '../../../src/formats/record/batch-validation.ts'
import { BATCH_ABSOLUTE_MAX_BYTES, MAX_MESSAGE_BYTES_DEFAULT } from '../../../src/model/limits.ts'
import { cpu, errorOf } from '../../formats/record/batches.ts'
import { producedError } from '../fake-cluster.ts'
import { expectCleanClose, makeHarness, numbers, watch } from '../harness.ts'

describe('producer: compression', () => {
  it.each(['gzip', 'snappy', 'lz4'] as const)(
    '%s, and one record is refused -> the others are split, numbered anew and stored compressed',
    async (compression) => {
      const harness = await makeHarness()
      const { cluster, client, clock } = harness
      const partition = cluster.addTopic('orders', [1]).partitions[0]!
      cluster.broker(1).onProduce = ({ payload }) => {
        validateBatches(payload, { cpu, maxBytes: 2_000, origin: 'producer' })
        const hasNoKey = readRecords(payload, { cpu }).some(({ key }) => key === null)
        return hasNoKey ? { body: { partitions: [producedError('INVALID_RECORD')] } } : undefined
      }
      const producer = client.producer({ compression, batchBytes: 4_500 })
      const send = (text: string) =>
        watch(producer.send({ topic: 'orders', key: text === '1' ? null : text, value: text.padEnd(1_000) }))
      send('0')
      await clock.run(100)
      const sent = numbers(1, 13).map(send)
      await clock.run(5_000)
      expect(sent[0]!.error.code).toBe('INVALID_RECORD')
      expect(partition.values().map((value) => value.trim())).toEqual(['0', ...numbers(2, 13)])
      expect(new Set(partition.batches.map((batch) => compressionOf(batch, 0)))).toEqual(
        new Set([compression]),
      )
      expect(producerEpochOf(partition.batches.at(-1)!, 0)).toBe(1)
      await expectCleanClose(harness)
    },
  )

  it.each(['gzip', 'snappy', 'lz4'] as const)(
    '%s, records above max.message.bytes -> stored in order if they fit after compression, else refused alone',
    async (compression) => {
      const harness = await makeHarness()
      const { cluster, client, clock } = harness
      const partition = cluster.addTopic('orders', [1]).partitions[0]!
      cluster.broker(1).onProduce = ({ payload }) => {
        validateBatches(payload, { cpu, maxBytes: MAX_MESSAGE_BYTES_DEFAULT, origin: 'producer' })
        return undefined
      }
      const producer = client.producer({ compression })
      const large = 'large'.padEnd(2_000_000)
      const noise = createHash('shake256', { outputLength: 1_100_000 }).digest()
      const values = ['first', large, 'between', noise, ' '.repeat(BATCH_ABSOLUTE_MAX_BYTES), large, 'last']
      const sent = values.map((value) => watch(producer.send({ topic: 'orders', value })))
      await clock.run(5_000)
      expect(partition.values().map((value) => value.trim())).toEqual([
        'first',
        'large',
        'between',
        'large',
        'last',
      ])
      const refusal = (words: string) => ({
        code: 'RECORD_TOO_LARGE',
        definite: true,
        message: expect.stringContaining(words),
      })
      expect(sent[3]!.error).toMatchObject(refusal('after compression; at most 1048588 bytes'))
      expect(sent[4]!.error).toMatchObject(refusal('at most 8388608 bytes'))
      expect(producer.bufferedBytes).toBe(0)
      await expectCleanClose(harness)
    },
  )

  it('zstd where nothing writes it -> an error at once that names the package', async () => {
    vi.stubGlobal('WebSocket', vi.fn())
    const client = createClient({ bootstrap: 'never-dialled.invalid:1' })
    vi.unstubAllGlobals()
    expect(errorOf(() => client.producer({ compression: 'zstd' }))).toMatchObject({
      code: 'UNSUPPORTED_COMPRESSION_TYPE',
      message: expect.stringContaining('npm install zstd-napi'),
    })
    await client.close()
  })
})
