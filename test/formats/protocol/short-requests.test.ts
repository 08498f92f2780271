import { describe, expect, it } from 'vitest'
import { fetch } from '../../../src/formats/protocol/fetch.ts'
import { createTopic } from '../../../src/formats/protocol/topics.ts'
import { decodeRequestBody } from '../../../src/formats/protocol/wire/codec.ts'
import { pack } from '../../../src/formats/protocol/wire/msgpack.ts'

/** The protocol lets a client end an array before appended fields. */
describe('requests without their appended fields', () => {
  it('fetch without a session, forgotten partitions and the last epoch -> taken', () => {
    const topicId = 'AAAAAAAAAAAAAAAAAAAAAA'
    const body = pack([500, 1, 1000, [[topicId, 0, 3, 7, 900]]])
    expect(decodeRequestBody(fetch, body)).toEqual({
      maxWaitMs: 500,
      minBytes: 1,
      maxBytes: 1000,
      partitions: [
        {
          topicId,
          partition: 0,
          currentLeaderEpoch: 3,
          fetchOffset: 7,
          maxBytes: 900,
          lastFetchedEpoch: -1,
          fromReplica: false,
        },
      ],
      session: null,
      forgotten: [],
    })
  })

  it('create-topic without observers -> none', () => {
    expect(decodeRequestBody(createTopic, pack(['orders', 1, null, [], 1000])).observers).toBe(0)
  })
})
