import { describe, expect, it, vi } from 'vitest'
import { ProducerIdAllocator } from '../../../src/broker/requests/producer-ids.ts'
import { VltavaError } from '../../../src/model/errors.ts'
import { testContext } from '../test-context.ts'

const settings = { controllerRequestTimeoutMs: 100, producerIdExpirationMs: 5_000 }
const BLOCK = 1_048_576

describe('producer ids', () => {
  it('before the registration -> a retriable error', async () => {
    const flow = new ProducerIdAllocator(
      testContext({
        brokerEpoch: () => null,
        controllerChannel: { request: vi.fn() },
        settings,
      }),
    )
    await expect(flow.handle()).rejects.toMatchObject({ code: 'BROKER_FENCED', retriable: true })
  })

  it('the block of the registration is used up -> one request for the next, and no id twice', async () => {
    const request = vi
      .fn()
      .mockRejectedValueOnce(new VltavaError('REQUEST_TIMED_OUT'))
      .mockResolvedValue({ block: 40 })
    const flow = new ProducerIdAllocator(
      testContext({
        brokerEpoch: () => 3,
        controllerChannel: { request },
        settings,
      }),
    )
    expect(await flow.handle()).toEqual({ producerId: 3 * BLOCK, expirationMs: 5_000 })
    for (let i = 2; i < BLOCK; i++) await flow.handle()
    expect((await flow.handle()).producerId).toBe(4 * BLOCK - 1)
    await expect(flow.handle()).rejects.toMatchObject({ code: 'REQUEST_TIMED_OUT' })
    const next = await Promise.all([flow.handle(), flow.handle()])
    expect(next.map(({ producerId }) => producerId)).toEqual([40 * BLOCK, 40 * BLOCK + 1])
    expect(request).toHaveBeenCalledTimes(2)
  })
})
