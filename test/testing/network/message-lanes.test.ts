import { describe, expect, it } from 'vitest'
import { jobsCancelled, shareFetch } from '../../../src/formats/protocol/queues.ts'
import { decodeFrame, encodeFrame, FRAME_KIND } from '../../../src/formats/protocol/wire/frame.ts'
import { HEADER_MAX_BYTES } from '../../../src/model/limits.ts'
import { BARE, closeCodes, TestParties } from './test-parties.ts'

const KINDS = {
  response: { kind: FRAME_KIND.response, apiKey: shareFetch.key, correlationId: 1 },
  notification: { kind: FRAME_KIND.oneWay, apiKey: jobsCancelled.key, correlationId: 0 },
}

/** Sends two responses and two notifications in turns, and numbers them by their API version. */
async function send(delaysMs: number[]) {
  const parties = new TestParties(BARE)
  parties.network.messageDelayMs = () => delaysMs.shift()!
  const [client, broker] = await parties.startAll('client', 'broker')
  const { dialer, acceptor } = await parties.open(client!, broker!)
  for (const [apiVersion, name] of (
    ['response', 'notification', 'response', 'notification'] as const
  ).entries())
    acceptor.channel.send(encodeFrame({ ...KINDS[name], apiVersion, errorCode: 0, body: null }))
  const order = () => dialer.messages.map((message) => decodeFrame(message, HEADER_MAX_BYTES).apiVersion)
  return { parties, dialer, acceptor, order }
}

describe('delayed responses and notifications', () => {
  it.each([
    { delaysMs: [0, 0, 0, 0], expected: [0, 1, 2, 3] },
    { delaysMs: [50, 0, 0, 0], expected: [1, 3, 0, 2] },
    { delaysMs: [0, 50, 0, 10], expected: [0, 2, 1, 3] },
  ])('delays of $delaysMs ms -> only the other kind overtakes: $expected', async ({ delaysMs, expected }) => {
    const { parties, order } = await send([...delaysMs])
    await parties.advance(100)
    expect(order()).toEqual(expected)
  })

  it('the sender closes -> the held messages arrive before the close', async () => {
    const { parties, dialer, acceptor, order } = await send([50, 50, 50, 50])
    acceptor.channel.close(1000, '')
    await parties.advance(5)
    expect([order(), closeCodes(dialer)]).toEqual([[0, 2, 1, 3], [1000]])
  })
})
