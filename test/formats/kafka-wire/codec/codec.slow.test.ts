import fc from 'fast-check'
import { describe, expect, it } from 'vitest'
import { concatBytes, viewOf } from '../../../../src/base/bytes.ts'
import {
  decodeSubscription,
  encodeSubscription,
} from '../../../../src/formats/kafka-wire/apis/consumer-protocol.ts'
import { fetchApi } from '../../../../src/formats/kafka-wire/apis/fetch.ts'
import { deleteGroupsApi, joinGroupApi } from '../../../../src/formats/kafka-wire/apis/groups.ts'
import { apiVersionsApi, metadataApi } from '../../../../src/formats/kafka-wire/apis/metadata.ts'
import { initProducerIdApi, produceApi } from '../../../../src/formats/kafka-wire/apis/produce.ts'
import {
  decodeRequest,
  decodeRequestHeader,
  decodeResponse,
  encodeRequest,
  encodeResponse,
} from '../../../../src/formats/kafka-wire/codec/frame.ts'
import { type KafkaApi, NO_UUID, type RequestOf } from '../../../../src/formats/kafka-wire/codec/schema.ts'
import { VltavaError } from '../../../../src/model/errors.ts'
import { KAFKA_ELEMENTS_MAX } from '../../../../src/model/limits.ts'
import { ALL_VERSIONS, samplesOf } from './samples.ts'

const bytesOf = (hex: string): Uint8Array => new Uint8Array(Buffer.from(hex.replaceAll(' ', ''), 'hex'))

function frameOf(parts: readonly Uint8Array[]): Uint8Array {
  const bytes = concatBytes(parts)
  expect(viewOf(bytes).getInt32(0)).toBe(bytes.length - 4)
  return bytes.subarray(4)
}

function read<Api extends KafkaApi>(api: Api, frame: Uint8Array): RequestOf<Api> {
  return decodeRequest(api, decodeRequestHeader(frame), frame)
}

/** @param hex the bytes behind the client id */
function readHex<Api extends KafkaApi>(api: Api, version: number, hex: string): RequestOf<Api> {
  return read(api, concatBytes([Uint8Array.of(0, api.key, 0, version), bytesOf(`00000001 ffff ${hex}`)]))
}

function isRefused(api: KafkaApi, frame: Uint8Array): boolean {
  try {
    read(api, frame)
    return false
  } catch (thrown) {
    if (thrown instanceof VltavaError && thrown.code === 'INVALID_REQUEST') return true
    throw thrown
  }
}

describe('every version of every API', () => {
  it('any message, encoded and decoded -> the same', () => {
    for (const row of ALL_VERSIONS) {
      const { api, version, title } = row
      for (const request of samplesOf(row, 'request', 'all', 8)) {
        const frame = frameOf(encodeRequest(api, version, -7, request, 'žena'))
        expect(decodeRequestHeader(frame)).toMatchObject({
          apiKey: api.key,
          apiVersion: version,
          correlationId: -7,
          clientId: 'žena',
        })
        expect(read(api, frame), title).toMatchObject(request)
      }
      for (const response of samplesOf(row, 'response', 'all', 8)) {
        const frame = frameOf(encodeResponse(api, version, -7, response))
        expect(decodeResponse(api, version, frame), title).toMatchObject({ correlationId: -7, response })
      }
    }
  })

  it('a request cut short -> refused; a changed byte -> read or refused, no other error', () => {
    for (const [seed, row] of ALL_VERSIONS.entries()) {
      const { api, version, title } = row
      const frame = frameOf(encodeRequest(api, version, 1, samplesOf(row, 'request', 'all', 1)[0]))
      const changes = fc.tuple(fc.nat(frame.length - 1), fc.constantFrom(0, 1, 0x7f, 0x80, 0xff))
      for (const [at, byte] of fc.sample(changes, { seed, numRuns: 25 })) {
        expect(isRefused(api, frame.subarray(0, at)), `${title} cut at ${at}`).toBe(true)
        expect(() => isRefused(api, frame.with(at, byte)), `${title} with ${byte} at ${at}`).not.toThrow()
      }
    }
  })
})

describe('decoder', () => {
  it.each([
    ['a huge count', 0, '7fffffff 0000', 'groupsNames has 2147483647 elements, but only 2 bytes are left'],
    ['a huge compact count', 2, '00 ffffffff7f', 'groupsNames has 34359738366 elements'],
    ['an endless varint', 2, '00 8080808080 00', 'groupsNames has a varint of more than 5 bytes'],
    ['a null array', 0, 'ffffffff', 'DeleteGroups v0 cannot be read at byte 14: groupsNames may not be null'],
    ['a null string', 2, '00 02 00 00', 'groupsNames may not be null'],
    ['a string beyond the frame', 0, '00000001 0005 61', 'groupsNames needs 5 bytes, but only 1 are left'],
    ['a string beyond the limit', 2, '00 02 818002', 'groupsNames has 32768 bytes; the limit is 32767'],
    ['a huge count of tags', 2, 'ffffffff07', 'tagged fields has 2147483647 elements'],
    ['a tag beyond the frame', 2, '00 01 01 05 7f', 'tagged fields needs 127 bytes'],
  ])('%s -> refused with the field and the cause', (_, version, hex, message) => {
    expect(() => readHex(deleteGroupsApi, version, hex)).toThrow(message)
  })

  it('arrays that are too long together -> refused', () => {
    const half = { partitions: Array<number>(KAFKA_ELEMENTS_MAX / 2).fill(0) }
    const frame = frameOf(encodeRequest(fetchApi, 12, 1, { forgottenTopicsData: [half, half] }))
    expect(() => read(fetchApi, frame)).toThrow(`beyond ${KAFKA_ELEMENTS_MAX} elements`)
  })

  it("a response beyond the caller's own limit -> refused with that limit", () => {
    const frame = frameOf(encodeResponse(deleteGroupsApi, 2, 1, { results: [{}, {}, {}] }))
    expect(() => decodeResponse(deleteGroupsApi, 2, frame, 2)).toThrow('beyond 2 elements')
  })

  it('null -> allowed from its version on', () => {
    expect(() => readHex(metadataApi, 0, 'ffffffff')).toThrow('topics may not be null')
    expect(readHex(metadataApi, 1, 'ffffffff').topics).toBeNull()
  })

  it('fields that the version lacks -> their defaults', () => {
    expect(readHex(metadataApi, 1, '00000001 0001 61')).toMatchObject({
      topics: [{ name: 'a', topicId: NO_UUID }],
      allowAutoTopicCreation: true,
    })
  })

  it('unknown tags in header and body -> skipped', () => {
    expect(readHex(deleteGroupsApi, 2, '01 09 02 ffff  02 0261  02 05 00 8001 01 ff')).toEqual({
      groupsNames: ['a'],
    })
  })

  it('a tagged field that runs beyond its size -> refused', () => {
    const frame = frameOf(encodeRequest(fetchApi, 12, 1, { clusterId: 'ab' }))
    expect(() => read(fetchApi, frame.with(-4, 2))).toThrow('clusterId needs 2 bytes, but only 1 are left')
  })

  it('record batches -> views of the frame', () => {
    const frame = frameOf(
      encodeRequest(produceApi, 9, 1, { topicData: [{ partitionData: [{ records: bytesOf('0102') }] }] }),
    )
    expect(read(produceApi, frame).topicData[0]!.partitionData[0]!.records!.buffer).toBe(frame.buffer)
  })

  it('a subscription of a future version -> the known fields', () => {
    const known = { version: 9, topics: ['a'], generationId: 4, rackId: 'r' }
    expect(decodeSubscription(concatBytes([encodeSubscription(known), bytesOf('ffff')]))).toMatchObject(known)
  })
})

describe('encoder', () => {
  it('record batches -> parts of their own, uncopied; none -> empty, not null', () => {
    const records = [bytesOf('0102'), bytesOf(''), bytesOf('03')]
    const parts = encodeResponse(fetchApi, 12, 1, { responses: [{ partitions: [{ records }, {}] }] })
    expect(parts.map((part) => records.indexOf(part))).toEqual([-1, 0, 2, -1])
    expect(decodeResponse(fetchApi, 12, frameOf(parts)).response.responses[0]!.partitions).toMatchObject([
      { records: bytesOf('010203') },
      { records: bytesOf(''), preferredReadReplica: -1 },
    ])
  })

  it('flexible responses -> tags in the header, except for ApiVersions', () => {
    expect(frameOf(encodeResponse(deleteGroupsApi, 2, 7, {}))).toEqual(bytesOf('00000007 00 00000000 01 00'))
    expect(frameOf(encodeResponse(apiVersionsApi, 3, 7, { errorCode: 35 }))).toEqual(
      bytesOf('00000007 0023 01 00000000 00'),
    )
  })

  it('a tagged struct at its default -> not written', () => {
    expect(encodeRequest(fetchApi, 15, 1, { replicaState: { replicaId: -1 } })).toEqual(
      encodeRequest(fetchApi, 15, 1, {}),
    )
  })

  it.each([
    [6, ''],
    [7, null],
  ])('null as the protocol of JoinGroup v%i -> %j', (version, expected) => {
    const frame = frameOf(encodeResponse(joinGroupApi, version, 1, { protocolName: null }))
    expect(decodeResponse(joinGroupApi, version, frame).response.protocolName).toBe(expected)
  })

  it('a text beyond the limit -> cut between two characters', () => {
    const frame = frameOf(encodeRequest(deleteGroupsApi, 0, 1, { groupsNames: ['ž'.repeat(20_000)] }))
    expect(read(deleteGroupsApi, frame).groupsNames).toEqual(['ž'.repeat(16_383)])
  })

  it.each(['7fffffffffffffff', '8000000000000000'])('the int64 %s -> comes back as it was', (hex) => {
    const request = readHex(initProducerIdApi, 3, `00 00 00000000 ${hex} 0000 00`)
    expect(frameOf(encodeRequest(initProducerIdApi, 3, 1, request)).subarray(-11, -3)).toEqual(bytesOf(hex))
  })
})
