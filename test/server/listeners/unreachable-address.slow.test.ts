import { describe, expect, it, vi } from 'vitest'
import { WebSocket } from 'ws'
import { withAddressHint } from '../../../src/client/cluster/any-broker.ts'
import { type ConsumerProblem, createReader, text } from '../../../src/client/reader.ts'
import { metadataApi } from '../../../src/formats/kafka-wire/apis/metadata.ts'
import { VltavaError } from '../../../src/model/errors.ts'
import { KafkaSocket } from '../../kafka/kafka-socket.ts'
import { joining, listenerOf, PATIENTLY, TWO_LISTENERS, useNodes } from './listener-cluster.ts'

const fixture = useNodes()

describe('a broker that advertises the address of another', () => {
  it('the errors of the client and the reader name the address and the setting', async () => {
    const one = await fixture.start(TWO_LISTENERS)
    const { address: bootstrap } = listenerOf(one, 'native', 'EXTERNAL')
    await fixture.start({
      ...TWO_LISTENERS,
      ...joining(one),
      'advertised.listeners': `EXTERNAL=${bootstrap}`,
    })
    await fixture.client(one.url).admin.createTopic({ name: 't', partitions: 2, replicationFactor: 1 })
    const hint = `${bootstrap} should be broker 2, but node 1 answered. Broker 2 advertises this address; if it is running, set EXTERNAL in its advertised.listeners`

    const producer = fixture.client(bootstrap).producer()
    for (const partition of [0, 1]) producer.send({ topic: 't', partition, value: 'x' }).catch(() => {})
    await vi.waitFor(() => expect(producer.health().lastError?.message).toContain(hint), PATIENTLY)

    vi.stubGlobal('WebSocket', WebSocket)
    fixture.defer(() => vi.unstubAllGlobals())
    const reader = createReader({ bootstrap })
    fixture.defer(() => reader.close())
    const problems: string[] = []
    const onProblem = ({ error }: ConsumerProblem): void => void problems.push(error.message)
    const records = reader
      .topic('t', { value: text() })
      .records({ consumer: { problemAfterMs: 100, onProblem } })
    records.ready().catch(() => {})
    await vi.waitFor(() => expect(problems.join()).toContain(hint), PATIENTLY)
  })
})

describe('the hint of a failed connection', () => {
  const cause = new Error('ECONNREFUSED')
  const failure = new VltavaError('CONNECTION_FAILED', 'ws://a:1: refused.', { cause })

  it.each([
    [null, 'set its advertised.url to one that this client can reach.'],
    [{ name: 'OUT', isMissing: true }, 'Broker 2 has no listener OUT; add that to its listeners.'],
  ])('listener %j -> %s', (listener, hint) => {
    expect(withAddressHint(failure, { url: 'ws://a:1', brokerId: 2, listener })).toMatchObject({
      code: 'CONNECTION_FAILED',
      message: expect.stringContaining(hint),
      cause,
    })
  })

  it('a bootstrap address, a fenced broker or another error -> none', () => {
    const denied = new VltavaError('SASL_AUTHENTICATION_FAILED')
    expect(withAddressHint(failure, { url: 'ws://a:1', brokerId: null })).toBe(failure)
    expect(withAddressHint(failure, { url: 'ws://a:1', brokerId: 2, fenced: true })).toBe(failure)
    expect(withAddressHint(denied, { url: 'ws://a:1', brokerId: 2 })).toBe(denied)
  })
})

describe('a Kafka client that keeps bootstrapping', () => {
  it("the broker's log names the address and the setting", async () => {
    const server = await fixture.start({
      ...TWO_LISTENERS,
      'kafka.advertised.listeners': 'INTERNAL://vltava-1:9',
    })
    await fixture.client(server.url).admin.createTopic({ name: 't', partitions: 1 })
    const socket = await KafkaSocket.open(`127.0.0.1:${listenerOf(server, 'kafka', 'INTERNAL').port}`)
    fixture.defer(() => socket.close())
    await vi.waitFor(
      async () => {
        await socket.call(metadataApi, 12, { topics: [{ name: 't' }] })
        const [warning] = fixture.nodes.log.named('advertised-address-unreachable')
        expect(warning?.fields['reason']).toMatch(
          /given vltava-1:9 for broker 1.* INTERNAL in kafka\.advertised\.listeners/,
        )
      },
      { ...PATIENTLY, interval: 50 },
    )
  })
})
