import { afterEach, describe, expect, it } from 'vitest'
import { metadataApi } from '../../src/formats/kafka-wire/apis/metadata.ts'
import type { FrameListenerFactory } from '../../src/io/net/frame-stream.ts'
import { TcpListenerFactory } from '../../src/io/net/node/frame-listener.ts'
import { resolveCapacity } from '../../src/io/net/node/listening.ts'
import { WsListenerFactory } from '../../src/io/net/node/ws-listener.ts'
import { parseKafkaAddress } from '../../src/model/broker-addresses.ts'
import { readConfig } from '../../src/server/config.ts'
import { batchOf, record } from '../formats/record/batches.ts'
import { FOR_EVER_MS, produce } from '../kafka/data/calls.ts'
import { KafkaSocket } from '../kafka/kafka-socket.ts'
import { Nodes } from '../kafka/nodes.ts'

const nodes = new Nodes()
afterEach(() => nodes.stop())

describe('the Kafka port of a node', () => {
  it('is in use -> a default gives way and says so, a setting fails', async () => {
    const { port } = parseKafkaAddress((await nodes.start()).kafka!)
    const other = await nodes.start({ 'kafka.listener.port': undefined }, { defaultKafkaPort: port })
    expect(nodes.log.named('kafka-port-taken')).toMatchObject([
      { fields: { port: parseKafkaAddress(other.kafka!).port } },
    ])
    await expect(nodes.start({ 'kafka.listener.port': port }, { defaultKafkaPort: 0 })).rejects.toThrow(
      `kafka.listener.port: port ${port} on 127.0.0.1 is in use`,
    )
  })

  it('is not asked for, or turned off -> none', async () => {
    expect((await nodes.start({ 'kafka.listener.port': undefined })).kafka).toBeNull()
    expect((await nodes.start({ 'kafka.listener.port': -1 }, { defaultKafkaPort: 0 })).kafka).toBeNull()
  })

  it('of a node that is alone -> clients get the advertised address', async () => {
    let port = 0
    const frameListeners: FrameListenerFactory = {
      async listen(options) {
        const listener = await nodes.environment.frameListeners!.listen(options)
        port = listener.port
        return listener
      },
    }
    const environment = { ...nodes.environment, frameListeners }
    const server = await nodes.start(
      {
        'kafka.advertised.host': '[::1]',
        'kafka.advertised.port': 9,
      },
      { environment, secret: null },
    )
    const kafka = await KafkaSocket.open(`127.0.0.1:${port}`)
    expect((await kafka.call(metadataApi, 1, {})).brokers).toMatchObject([{ host: '::1', port: 9 }])
    expect(server.kafka).toBe('[::1]:9')
  })

  it.each(['0.0.0.0', '::', 'broker:9092', 'PLAINTEXT://broker'])(
    'kafka.advertised.host=%s -> refused',
    (host) => {
      expect(() =>
        readConfig({ flags: { 'kafka.advertised.host': host }, environment: {}, file: null }),
      ).toThrow('without a port')
    },
  )

  it('shares places and memory with the native port -> clients take turns, and other nodes still get in', async () => {
    const capacity = resolveCapacity({
      ...nodes.environment,
      connectionsMax: 5,
      peerConnectionsMin: 3,
      requestsMaxBytes: 1,
    })
    const settings = { ...nodes.environment, capacity }
    const environment = {
      ...nodes.environment,
      listeners: new WsListenerFactory(settings),
      frameListeners: new TcpListenerFactory(settings),
    }
    const server = await nodes.start({}, { environment })
    const admitted = [await KafkaSocket.open(server.kafka!), await KafkaSocket.open(server.kafka!)]
    await (await KafkaSocket.open(server.kafka!)).closed
    expect(nodes.log.named('connections-dropped')).toHaveLength(1)
    await expect
      .poll(() => admitted[0]!.call(metadataApi, 1, { topics: [{ name: 't' }] }), { timeout: FOR_EVER_MS })
      .toMatchObject({ topics: [{ errorCode: 0 }] })
    const large = batchOf([record('x'.repeat(200_000))])
    const answers = await Promise.all([...admitted, ...admitted].map((kafka) => produce(kafka, 't', large)))
    expect(new Set(answers.map(({ baseOffset }) => baseOffset))).toEqual(new Set([0, 1, 2, 3]))
    expect(capacity.memoryPool.bytes).toBe(0)
    await nodes.start({
      'node.id': 2,
      'process.roles': 'broker',
      'controller.quorum.voters': `1@127.0.0.1:${server.port}`,
    })
  })
})
