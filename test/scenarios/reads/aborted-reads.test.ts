import { getEventListeners } from 'node:events'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { read } from '../../../src/formats/protocol/fetch.ts'
import { Connection } from '../../../src/io/net/connection.ts'
import { failureOf, forged, play, topic, valuesOf } from './scene.ts'

/** Calls back whenever a read request has been sent. */
function onReadRequest(callback: () => void): void {
  const request = Reflect.get(Connection.prototype, 'request')
  const spy = vi.spyOn(Connection.prototype, 'request').mockImplementation(function (
    this: Connection,
    ...args
  ) {
    const response = request.apply(this, args)
    if (args[0] === read) callback()
    return response
  })
  onTestFinished(() => spy.mockRestore())
}

describe('reads and sessions with a signal', () => {
  it('aborted in each kind of wait -> ABORTED at once, and no further request', () =>
    play({}, async ({ client, stage, send, starve, sleep, timed, observer, followers }) => {
      starve(observer)
      const after = (await send('a')).token
      stage.node(followers[0]).kill()
      let requests = 0
      onReadRequest(() => requests++)
      const waits = {
        metadata: { topic: 'missing' },
        'a lagging replica': { topic, after, readFrom: observer },
        'a dead replica': { topic, readFrom: followers[0] },
        'a newer leader epoch': { topic, after: forged(after, { leaderEpoch: 9 }) },
      }
      for (const [wait, options] of Object.entries(waits)) {
        const controller = new AbortController()
        const reading = client
          .read({ ...options, signal: controller.signal })
          .catch((error: unknown) => error)
        await sleep(100)
        controller.abort('enough')
        const before = requests
        expect(await timed(reading), wait).toMatchObject([
          { code: 'ABORTED', definite: true, cause: 'enough' },
          0,
        ])
        await sleep(1_500)
        expect(requests, wait).toBe(before)
      }
    }))

  it('a session: not aborted -> no listener is left; already aborted -> nothing is sent', () =>
    play({}, async ({ client }) => {
      const session = client.session()
      const aborted = { signal: AbortSignal.abort() }
      expect(await failureOf(session.send({ topic, value: 'a' }, aborted))).toMatch(/^ABORTED/)
      expect(await failureOf(session.read({ topic, ...aborted }))).toMatch(/^ABORTED/)
      const { signal } = new AbortController()
      await session.send({ topic, value: 'b' }, { signal })
      expect(valuesOf(await session.read({ topic, signal, readFrom: 'any' }))).toEqual(['b'])
      expect(getEventListeners(signal, 'abort')).toEqual([])
    }))

  it('the read that would report a lost write is aborted -> the next read reports it', () =>
    play({}, async ({ client, lose, sleep }) => {
      const session = client.session(null, { producer: client.producer({ acks: 1 }) })
      await lose(() => session.send({ topic, value: 'lost' }))
      await session.send({ topic, value: 'b' })
      await sleep(1_000)
      const controller = new AbortController()
      onReadRequest(() => controller.abort())
      expect(await failureOf(session.read({ topic, signal: controller.signal }))).toMatch(/^ABORTED/)
      await sleep(1_000)
      expect(await failureOf(session.read({ topic }))).toMatch(/^TOKEN_TRUNCATED/)
    }))
})
