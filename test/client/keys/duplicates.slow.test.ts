import { describe, expect, it } from 'vitest'
import { append } from '../../../src/formats/protocol/keys.ts'
import { errorOf } from '../../support/promises.ts'
import { loseResponse, WRITES, type WriteApi } from './lost-response.ts'
import { connectionLost, increment, playKeys, tap } from './scene.ts'

describe('the first response is lost', () => {
  it.each(WRITES)('%s, and the leader changes -> only the second call is a duplicate', (_, api, write) =>
    playKeys({}, async ({ client, numbers, followers }) => {
      const election = { kind: 'replica', replica: followers[0] } as const
      const next = loseResponse(api, () => client.admin.electLeaders({ topic: 't', election }))
      expect(await write(numbers)).toMatchObject({ duplicate: false })
      expect(next).toEqual([])
      expect(await write(numbers)).toMatchObject({ duplicate: true })
    }),
  )

  it.each(WRITES)('%s, of a call whose id another client has stored -> a duplicate', (_, api, write) =>
    playKeys({}, async ({ numbers, other }) => {
      await write(other())
      loseResponse(api)
      expect(await write(numbers)).toMatchObject({ duplicate: true })
    }),
  )

  it('an earlier round of an update arrives late -> its value, and no duplicate', () =>
    playKeys({}, async ({ numbers, other }) => {
      const { next } = tap(append)
      let sendLate: () => Promise<unknown>
      next.push(
        async (send) => {
          sendLate = send
          await other().append('a', [10])
          return connectionLost()
        },
        (send) => send(),
        (send) => send(),
        async (send) => {
          await other().append('a', [null])
          await sendLate()
          return send()
        },
      )
      expect(await numbers.update('a', increment, { id: 'i' })).toMatchObject({ value: 1, duplicate: false })
    }))
})

describe('a broker of 0.6.0, which returns no call numbers', () => {
  function loseResponseOfOldBroker(api: WriteApi): void {
    loseResponse(api).push(async (send) => {
      const { partitions } = (await send()).body
      const strip = (one: (typeof partitions)[number]) => ({
        ...one,
        items: one.items.map((item) => ({ ...item, callNumber: undefined })),
      })
      return { body: { partitions: partitions.map(strip) } }
    })
  }

  it.each([false, true])('a send, with duplicate %s -> decided by a read of the original', (duplicate) =>
    playKeys({}, async ({ numbers }) => {
      const [, api, write] = WRITES[0]!
      if (duplicate) await write(numbers)
      loseResponseOfOldBroker(api)
      expect(await write(numbers)).toMatchObject({ duplicate })
    }),
  )

  it('an erasure -> an error instead of a guess', () =>
    playKeys({}, async ({ numbers }) => {
      const [, api, write] = WRITES[3]!
      loseResponseOfOldBroker(api)
      expect(await errorOf(write(numbers))).toMatchObject({ code: 'UNSUPPORTED_VERSION', definite: false })
    }))
})
