import { expect, test } from 'vitest'
import {
  EARLY_HELLO_SUBPROTOCOL,
  earlyHelloIn,
  subprotocolsOffering,
} from '../../../src/io/net/early-hello.ts'
import { FrameReadBuffers } from '../../../src/io/net/node/ws-payloads.ts'

test.each([1, 2, 3, 384])('a hello of %i bytes -> arrives whole, after the plain subprotocol', (length) => {
  const hello = Uint8Array.from({ length }, (_, i) => 255 - i)
  const offered = subprotocolsOffering(hello)
  expect([offered[0], earlyHelloIn(offered)]).toEqual(['vltava.v1', hello])
})

test('a longer hello -> is left for the first message', () => {
  expect(subprotocolsOffering(new Uint8Array(385))).toEqual(['vltava.v1'])
})

test.each([
  [['vltava.hello.AAAA']],
  [[EARLY_HELLO_SUBPROTOCOL]],
  ...['', 'A', 'AA==', 'A!AA', 'A'.repeat(516)].map((text) => [
    [EARLY_HELLO_SUBPROTOCOL, `vltava.hello.${text}`],
  ]),
])('malformed offer %# -> is ignored', (offered) => {
  expect(earlyHelloIn(offered)).toBeUndefined()
})

test.each([
  ['whole', [0x82, 2, 7, 7], true],
  ['in part', [0x82, 2, 7], false],
])('the response to the hello comes %s with the upgrade -> direct reads: %j, %s', (_, frame, isDirect) => {
  const buffers = new FrameReadBuffers()
  const read = (bytes: number[]) => {
    buffers.nextReadBuffer.set(bytes)
    buffers.takeBytesToForward(bytes.length)
  }
  read([13, 10, 13, 10, ...frame])
  buffers.startParsingFrames(frame.length)
  read([0x82, 100])
  expect(buffers.nextReadBuffer.length === 100).toBe(isDirect)
})
