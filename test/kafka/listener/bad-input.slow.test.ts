import { once } from 'node:events'
import { connect as connectTls } from 'node:tls'
import { beforeEach, describe, expect, it } from 'vitest'
import { seededRandom } from '../../../src/base/random.ts'
import {
  fetchApi,
  listOffsetsApi,
  offsetForLeaderEpochApi,
} from '../../../src/formats/kafka-wire/apis/fetch.ts'
import { findCoordinatorApi } from '../../../src/formats/kafka-wire/apis/groups.ts'
import { apiVersionsApi, metadataApi } from '../../../src/formats/kafka-wire/apis/metadata.ts'
import { produceApi } from '../../../src/formats/kafka-wire/apis/produce.ts'
import { encodeRequest } from '../../../src/formats/kafka-wire/codec/frame.ts'
import { parseKafkaAddress } from '../../../src/model/broker-addresses.ts'
import type { NodeServer } from '../../../src/server/node-server.ts'
import { ALL_VERSIONS, samplesOf } from '../../formats/kafka-wire/codec/samples.ts'
import { batchOf, record } from '../../formats/record/batches.ts'
import { FOR_EVER_MS, produce, produceOf } from '../data/calls.ts'
import { KafkaSocket } from '../kafka-socket.ts'
import { Nodes } from '../nodes.ts'

const ONE = batchOf([record('one')])
const PRODUCE = Buffer.concat(encodeRequest(produceApi, 7, 1, produceOf('t', ONE)))
const hex = (text: string): Buffer => Buffer.from(text.replaceAll(' ', ''), 'hex')

let nodes: Nodes
let server: NodeServer
let kafka: KafkaSocket

// Each test has a node of its own, because a node logs each kind of input only once in a while.
beforeEach(async () => {
  nodes = new Nodes()
  server = await nodes.start()
  kafka = await KafkaSocket.open(server.kafka!)
  await expect
    .poll(() => kafka.call(metadataApi, 1, { topics: [{ name: 't' }] }), { timeout: FOR_EVER_MS })
    .toMatchObject({ topics: [{ errorCode: 0 }] })
  return () => nodes.stop()
})

async function expectLogged(
  looksLike: string,
  reason: string,
  event = 'kafka-connection-closed',
): Promise<void> {
  await expect.poll(() => nodes.log.named(event), { timeout: FOR_EVER_MS }).not.toEqual([])
  expect(nodes.log.named(event)).toMatchObject([
    { fields: { looksLike, reason: expect.stringContaining(reason) } },
  ])
}

describe('the Kafka port', () => {
  const tooMany = { topics: [{ topic: 't', partitions: Array.from({ length: 10_001 }, () => ({})) }] }

  it.each([
    ['HTTP', 'listener.port', Buffer.from('GET /metrics HTTP/1.1\r\n\r\n')],
    ['a wrong size', '104857601 bytes', hex('06400001')],
    ['a wrong size', '-1 bytes', hex('ffffffff')],
    ['a bad request', 'header', hex('00000000')],
    ['a bad request', 'null', hex('0000000e 0003 0000 00000001 ffff ffffffff')],
    ['a bad request', 'topics', hex('0000000e 0003 0001 00000001 ffff 7fffffff')],
    ['a bad request', '10001 partitions', Buffer.concat(encodeRequest(fetchApi, 4, 1, tooMany))],
    ['an unknown API or version', 'key 999', hex('0000000a 03e7 0000 00000001 ffff')],
    ['an unknown API or version', 'Produce version 2', hex('0000000a 0000 0002 00000001 ffff')],
    ['an unknown API or version', 'Metadata version 99', hex('0000000a 0003 0063 00000001 ffff')],
  ])(
    '%s (%s) -> the request before is answered, the one behind has no effect, one line is logged',
    async (looksLike, reason, bytes) => {
      for (const baseOffset of [0, 1]) {
        const other = await KafkaSocket.open(server.kafka!)
        const before = produce(other, 't', ONE)
        other.socket.write(Buffer.concat([bytes, PRODUCE]))
        await expect(other.nextFrame()).rejects.toThrow('closed')
        expect(await before).toMatchObject({ errorCode: 0, baseOffset })
        if (baseOffset === 0) await expectLogged(looksLike, reason)
      }
    },
  )

  it('a truncated request -> has no effect', async () => {
    const other = await KafkaSocket.open(server.kafka!)
    other.socket.end(PRODUCE.subarray(0, -1))
    await expectLogged('a truncated request', `${PRODUCE.length - 4} bytes`)
    expect(await produce(kafka, 't', ONE)).toMatchObject({ baseOffset: 0 })
  })

  it('TLS -> closed', async () => {
    await once(connectTls(parseKafkaAddress(server.kafka!)), 'error')
    await expectLogged('TLS', 'PLAINTEXT')
  })

  it('a native client -> fails without waiting', async () => {
    const connecting = nodes.environment.transport.connect(`ws://${server.kafka}`, {
      timeoutMs: FOR_EVER_MS,
      isPeer: false,
    })
    await expect(connecting).rejects.toMatchObject({ code: 'CONNECTION_FAILED' })
    await expectLogged('a native client', 'ws://')
  })

  it('ApiVersions of the future -> error 35 and the range in the layout of version 0, and the client may ask again', async () => {
    kafka.socket.write(hex('0000000c 0012 0063 fffffffe ffff abcd'))
    expect(await kafka.nextFrame()).toEqual(hex('fffffffe 0023 00000001 0012 0000 0005'))
    expect(await kafka.call(apiVersionsApi, 0, {})).toMatchObject({ errorCode: 0 })
  })

  it('requests with random bytes changed -> no fault of the broker, and it serves on', async () => {
    const random = seededRandom(20)
    const topics = [{ topic: 't', name: 't', partitions: [{}] }]
    const numbered = batchOf([record('x')], { producerId: 1, producerEpoch: 0, baseSequence: 0 })
    const requests = [
      encodeRequest(produceApi, 9, 1, produceOf('t', numbered)),
      encodeRequest(fetchApi, 12, 1, { topics }),
      encodeRequest(listOffsetsApi, 7, 1, { topics }),
      encodeRequest(offsetForLeaderEpochApi, 3, 1, { topics }),
    ]
    for (let i = 0; i < 600; i++) {
      const bytes = Buffer.concat(requests[i % requests.length]!)
      const drawn = new Uint8Array(2)
      random.fill(drawn)
      // Size, key and version stay.
      bytes[8 + (drawn[0]! % (bytes.length - 8))] = drawn[1]!
      kafka.socket.write(bytes)
      kafka = await kafka.nextFrame().then(
        () => kafka,
        () => KafkaSocket.open(server.kafka!),
      )
    }
    expect(nodes.log.events.filter(({ fields }) => 'error' in fields)).toEqual([])
    expect(await produce(kafka, 't', ONE)).toMatchObject({ errorCode: 0 })
  })

  it('drawn values in every version of every API -> an answer without a fault of the broker', async () => {
    // Without a coordinator each commit would wait for one.
    await expect
      .poll(() => kafka.call(findCoordinatorApi, 0, { key: 'g' }), { timeout: FOR_EVER_MS })
      .toMatchObject({ errorCode: 0 })
    // A join may wait for other members, and this node has no logins.
    for (const one of ALL_VERSIONS.filter(({ api }) => !/^(JoinGroup|Sasl)/.test(api.name))) {
      for (const request of samplesOf(one, 'request', 'all', 5)) {
        const answer = await kafka.call(one.api, one.version, { ...request, maxWaitMs: 0, acks: 1 })
        expect(JSON.stringify(answer), one.title).not.toMatch(/"errorCode":-1\b/)
      }
    }
    expect(await produce(kafka, 't', ONE)).toMatchObject({ errorCode: 0 })
  })
})

describe('the native port', () => {
  it('a Kafka client -> closed without a byte that it could take for a size', async () => {
    const other = await KafkaSocket.open(`127.0.0.1:${server.port}`)
    await expect(other.call(apiVersionsApi, 0, {})).rejects.toThrow('closed')
    expect(other.socket.bytesRead).toBe(0)
    await expectLogged('a Kafka client', 'kafka.listener.port', 'wrong-protocol')
  })
})
