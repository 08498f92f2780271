// Produce requests at one partition whose topic sets compression.type, with threads that the test ends by hand.

import { describe, expect, it, vi } from 'vitest'
import { type Deferred, deferred } from '../../../src/base/async/promises.ts'
import { concatBytes } from '../../../src/base/bytes.ts'
import type { BackgroundCompress } from '../../../src/base/cpu.ts'
import { silentLog } from '../../../src/base/log.ts'
import { seededRandom } from '../../../src/base/random.ts'
import { BrokerCounters } from '../../../src/broker/common/broker-counters.ts'
import type { TopicLimits } from '../../../src/broker/partition/role-context.ts'
import { ProduceHandler } from '../../../src/broker/requests/produce-handler.ts'
import { fromWireError } from '../../../src/formats/protocol/api.ts'
import { compressBatch } from '../../../src/formats/record/batch-compression.ts'
import { compressionOf } from '../../../src/formats/record/batch-format.ts'
import { createNodeCpu } from '../../../src/io/platform/node/node-cpu.ts'
import { COMPRESSED_BATCHES_MAX, RECOMPRESSION_GROWTH_MAX_BYTES } from '../../../src/model/limits.ts'
import { UNRESTRICTED } from '../../../src/security/acl/permissions.ts'
import { batchOf as batchOfRecords, record } from '../../formats/record/batches.ts'
import { type BatchSpec, batchOf, TOPIC_ID } from '../../io/storage/fixtures.ts'
import { batchesOf } from '../../io/storage/upkeep/compaction-fixtures.ts'
import { nextTurn } from '../../support/promises.ts'
import { hostedPartition } from '../hosted-partition.ts'
import { NO_TRANSACTIONS } from '../no-transactions.ts'

const MIB = 1024 * 1024
const cpu = createNodeCpu()
const large = (spec: Partial<BatchSpec> = {}) => batchOf({ text: 'large', paddingBytes: 100_000, ...spec })
const small = (spec: Partial<BatchSpec> = {}) => batchOf({ text: 'small', paddingBytes: 100, ...spec })

/** The leader has the records 0 to 4, and cannot write zstd. */
async function leading(configs: Partial<TopicLimits>) {
  const hosted = await hostedPartition(1, { isr: [1] })
  const role = hosted.partition.requireLeader()
  const configure = (change: Partial<TopicLimits>) => role.configure({ ...role.limits, ...change })
  configure({ topicName: 'orders', gzipLevel: -1, ...configs })
  const threads: Deferred<void>[] = []
  const gzip: BackgroundCompress = async (bytes, level) => {
    threads.push(deferred())
    await threads.at(-1)!.promise
    return cpu.codec('gzip').compress!(bytes, level)
  }
  const warn = vi.fn()
  const memory = { heldBytes: 0 }
  const counters = new BrokerCounters()
  const environment = {
    ...hosted.environment,
    cpu: { ...cpu, codec: (name) => ({ ...cpu.codec(name), ...(name === 'zstd' && { compress: null }) }) },
    log: { ...silentLog, warn },
    backgroundCompressors: { gzip },
    listenerCapacity: {
      memoryPool: {
        hold: (bytes) => {
          memory.heldBytes += bytes
        },
        free: (bytes) => {
          memory.heldBytes -= bytes
        },
      },
    },
  } satisfies typeof hosted.environment
  const handler = new ProduceHandler(
    { ...hosted.context, environment, counters },
    { verifier: NO_TRANSACTIONS },
  )
  /** Resolves with the base offset, or the code and message of the error. */
  const send = async (batches: Uint8Array): Promise<number | string> => {
    const target = { topicId: TOPIC_ID, partition: 0, currentLeaderEpoch: -1, pipelined: false, batches }
    const { error, baseOffset } = (
      await handler.append([target], {
        permissions: UNRESTRICTED,
        principal: 'User:ada',
        acks: 1,
        timeoutMs: 10_000,
      })
    ).partitions[0]!
    return error === null ? baseOffset : `${fromWireError(error).code}: ${error.detail}`
  }
  const stored = async () => (await batchesOf(role.log)).slice(5).map(({ bytes }) => bytes)
  const codecs = async () => (await stored()).map((batch) => compressionOf(batch, 0))
  return {
    ...hosted,
    send,
    stored,
    codecs,
    configure,
    threads,
    warn,
    memory,
    counters: counters.topic(TOPIC_ID),
  }
}

describe('a topic with a compression.type', () => {
  it('a batch is in a thread -> later ones wait for it, even after the config is removed', async () => {
    const { send, threads, codecs, configure } = await leading({ compressionType: 'gzip' })
    const offsets = [send(large()), send(small())]
    configure({ compressionType: 'producer' })
    offsets.push(send(small()))
    await nextTurn()
    expect(await codecs()).toEqual([])
    threads[0]!.resolve()
    expect(await Promise.all(offsets)).toEqual([5, 6, 7])
    expect(await codecs()).toEqual(['gzip', 'none', 'none'])
  })

  it('a retry arrives while its original is in a thread -> stored and compressed once', async () => {
    const { send, threads, counters } = await leading({ compressionType: 'gzip' })
    const offsets = [0, 0, 1].map((sequence) =>
      send((sequence === 0 ? large : small)({ producer: [7, 0, sequence] })),
    )
    threads[0]!.resolve()
    expect(await Promise.all(offsets)).toEqual([5, 5, 6])
    expect([threads.length, counters.recompressedBatches]).toEqual([1, 2])
  })

  it('the leadership ends while a batch is in a thread -> it is not appended', async () => {
    const { send, threads, update, partition } = await leading({ compressionType: 'gzip' })
    const result = send(large())
    await update({ leader: 2, leaderEpoch: 4, isr: [1, 2] })
    threads[0]!.resolve()
    expect(await result).toMatch(/^NOT_LEADER_OR_FOLLOWER/)
    expect(partition.log.logEndOffset).toBe(5)
  })

  it('a thread fails -> so does its batch, and the partition goes on', async () => {
    const { send, threads } = await leading({ compressionType: 'gzip' })
    const results = [send(large()), send(small())]
    threads[0]!.reject(new Error('out of memory'))
    expect(await Promise.all(results)).toEqual([expect.stringMatching(/^UNKNOWN_SERVER_ERROR/), 5])
  })

  it('several batches in a request -> those in another codec are converted, up to a limit', async () => {
    const { send, codecs, counters } = await leading({ compressionType: 'lz4' })
    const mixed = (['none', 'lz4', 'gzip'] as const).map((codec) => compressBatch(small(), codec, cpu))
    expect(await send(concatBytes(mixed))).toBe(5)
    expect([await codecs(), counters.recompressedBatches]).toEqual([['lz4', 'lz4', 'lz4'], 2])
    const many = Array.from({ length: COMPRESSED_BATCHES_MAX + 1 }, () => small())
    expect(await send(concatBytes(many))).toMatch(/^MESSAGE_TOO_LARGE: A request may hold 256 batches/)
  })

  it('a higher gzip level -> a smaller batch', async () => {
    const { send, stored, configure } = await leading({ compressionType: 'gzip' })
    const random = seededRandom(1)
    const records = Array.from({ length: 500 }, () => record(`order ${random.below(999)} was paid`))
    for (const gzipLevel of [1, 9]) {
      configure({ gzipLevel })
      await send(batchOfRecords(records))
    }
    const [fast, best] = await stored()
    expect(best!.length).toBeLessThan(fast!.length)
  })

  it('the broker lacks the codec -> stored as sent and counted, with one warning', async () => {
    const { send, codecs, warn, counters } = await leading({ compressionType: 'zstd' })
    await send(small())
    await send(compressBatch(small(), 'snappy', cpu))
    expect(await codecs()).toEqual(['none', 'snappy'])
    expect(counters).toMatchObject({ batchesLackingCodec: 2, recompressedBatches: 0 })
    expect(warn.mock.calls).toEqual([
      ['compression-codec-missing', expect.objectContaining({ topic: 'orders' })],
    ])
  })

  it('a batch outgrows max.message.bytes -> refused with the cause, unless it is a retry of a stored one', async () => {
    const { send, configure } = await leading({ compressionType: 'producer', maxMessageBytes: 50_000 })
    const batch = (sequence: number) => compressBatch(large({ producer: [7, 0, sequence] }), 'gzip', cpu)
    await send(batch(0))
    configure({ compressionType: 'uncompressed' })
    expect(await send(batch(0))).toBe(5)
    expect(await send(batch(1))).toMatch(
      /^MESSAGE_TOO_LARGE: .* has 100\d+ with the topic's compression.type=uncompressed; max.message.bytes allows 50000/,
    )
  })

  it('small requests decompress faster than the disk writes -> their growth is budgeted, then refused', async () => {
    const { send, memory, partition } = await leading({
      compressionType: 'uncompressed',
      maxMessageBytes: 8 * MIB,
    })
    const written = deferred<void>()
    const appended = {
      baseOffset: 5,
      endOffset: 5,
      leaderEpoch: 3,
      isDuplicate: false,
      written: written.promise,
    }
    vi.spyOn(partition.log, 'appendAsLeader').mockReturnValue(appended)
    const bomb = compressBatch(
      large({ paddingBytes: Math.floor(RECOMPRESSION_GROWTH_MAX_BYTES / 4.5) }),
      'gzip',
      cpu,
    )
    const accepted = Array.from({ length: 5 }, () => send(bomb))
    expect(await send(bomb)).toMatch(/^SERVER_BUSY/)
    expect(memory.heldBytes).toBeGreaterThan(RECOMPRESSION_GROWTH_MAX_BYTES)
    written.resolve()
    await Promise.all(accepted)
    expect([await send(bomb), memory.heldBytes]).toEqual([5, 0])
  })
})
