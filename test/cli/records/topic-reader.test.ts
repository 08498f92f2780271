import { describe, expect, it } from 'vitest'
import { type ReadOptions, readTopics, type TopicConsumer } from '../../../src/cli/records/topic-reader.ts'
import type { StartPosition } from '../../../src/client/cluster/start-position.ts'
import type { ConsumerRecord } from '../../../src/client/common/records.ts'
import type { ConsumerBatch } from '../../../src/client/consumer/consumer-batch.ts'

const recordAt = (offset: number): ConsumerRecord => ({
  ...{ topic: 't', partition: 0, offset, leaderEpoch: 0, timestampMs: 0 },
  ...{ key: null, value: null, headers: [] },
})

/** A topic that gets eleven records before each answer. */
function busyTopic(start: StartPosition): TopicConsumer {
  let end = 750
  const grown = (): number => (end += 11)
  let position = -1
  return {
    topic: 't',
    positions: () => {
      const found = grown()
      position =
        start === 'end' ? found : typeof start === 'object' && 'last' in start ? found - start.last : 0
      return Promise.resolve(new Map([[0, position]]))
    },
    endOffsets: () => Promise.resolve(new Map([[0, grown()]])),
    async *batches() {
      for (;;) {
        const offset = position++
        yield { partition: 0, nextOffset: position, records: [recordAt(offset)] } as unknown as ConsumerBatch
      }
    },
  }
}

function readingOf(options: Partial<ReadOptions>): {
  readonly reading: ReadOptions
  readonly offsets: number[]
} {
  const offsets: number[] = []
  const reading: ReadOptions = {
    ...{ from: 'beginning', exitAtEnd: true, remainingRecords: { left: Number.POSITIVE_INFINITY } },
    print: (records) => {
      offsets.push(...records.map(({ offset }) => offset))
      return Promise.resolve()
    },
    isOutputClosed: () => false,
    ...options,
  }
  return { reading, offsets }
}

describe('reading a topic that is being written up to its end', () => {
  it.each<[string, StartPosition, readonly number[]]>([
    ['the last record', { last: 1 }, [760]],
    ['the last three', { last: 3 }, [758, 759, 760]],
    ['the end', 'end', []],
  ])('from %s -> as many as asked for, and no error', async (_, start, expected) => {
    const { reading, offsets } = readingOf({ from: start })
    await readTopics([busyTopic(start)], reading)
    expect(offsets).toEqual(expected)
  })
})

describe('reading several topics', () => {
  it('the count is used up while another topic has no leader -> ends at once', async () => {
    const never = new Promise<never>(() => {})
    const withoutLeader: TopicConsumer = {
      topic: 'u',
      positions: () => never,
      endOffsets: () => never,
      batches: () => {
        throw new Error('nothing can be read')
      },
    }
    const { reading, offsets } = readingOf({ remainingRecords: { left: 1 } })
    await readTopics([withoutLeader, busyTopic('beginning')], reading)
    expect(offsets).toEqual([0])
  })
})
