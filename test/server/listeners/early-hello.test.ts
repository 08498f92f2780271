import { once } from 'node:events'
import { expect, onTestFinished, test } from 'vitest'
import { WebSocket } from 'ws'
import { hello } from '../../../src/formats/protocol/hello.ts'
import { decodeFrame, encodeFrame } from '../../../src/formats/protocol/wire/frame.ts'
import { CLOSE_CODES } from '../../../src/io/net/close-codes.ts'
import { subprotocolsOffering } from '../../../src/io/net/early-hello.ts'
import { startCluster } from '../../../src/testing/cluster/test-cluster.ts'

test('the upgrade request has a first message -> it is served and checked like any other', async () => {
  const cluster = await startCluster({ brokers: 1, sockets: true })
  onTestFinished(() => cluster.stop())
  const connect = (message: Uint8Array) => new WebSocket(cluster.server(1).url, subprotocolsOffering(message))
  const request = (apiKey: number) =>
    encodeFrame({
      kind: 0,
      apiKey,
      apiVersion: 0,
      correlationId: 1,
      errorCode: 0,
      body: ['test', null, null],
    })[0]!

  const [response] = await once(connect(request(hello.key)), 'message')
  expect(decodeFrame(response, 10_000)).toMatchObject({ kind: 1, apiKey: hello.key, errorCode: 0 })
  expect((await once(connect(request(0)), 'close'))[0]).toBe(CLOSE_CODES.HELLO_EXPECTED.code)
  expect((await once(connect(Uint8Array.of(1, 2)), 'close'))[0]).toBe(CLOSE_CODES.PROTOCOL_VIOLATION.code)
})
