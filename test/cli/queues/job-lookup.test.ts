import { describe, expect, it } from 'vitest'
import { lookUpJob } from '../../../src/client/job-lookup.ts'
import { type Client, VltavaError } from '../../../src/index.ts'

const ADDRESS = { topic: 't', partition: 0, offset: 7 }

function clientWith(state: string, outcome: string | VltavaError): Client {
  const status = (): Promise<object> =>
    typeof outcome === 'string' ? Promise.resolve({ state: outcome }) : Promise.reject(outcome)
  const queues = { status: () => Promise.resolve({ ...ADDRESS, state }) }
  return { admin: { queues }, topic: () => ({ job: () => ({ status }) }) } as unknown as Client
}

describe('finding a job', () => {
  it.each([
    ['finished', 'failed', 'failed'],
    ['finished', 'unknown', 'unknown'],
    ['active', 'cancelled', 'cancelled'],
    ['dead-lettering', 'failed', 'dead-lettering'],
    ['deleted', 'unknown', 'deleted'],
    ['uncommitted', 'waiting', 'uncommitted'],
  ])('%s in the queue, and %s by its handle -> %s', async (state, outcome, shown) => {
    expect((await lookUpJob(clientWith(state, outcome), 'q', ADDRESS)).state).toBe(shown)
  })

  it.each(['REQUEST_TIMED_OUT', 'TOPIC_AUTHORIZATION_FAILED'] as const)(
    '%s -> an offset gets its state and a warning, and an id the error',
    async (code) => {
      const client = clientWith('finished', new VltavaError(code, 'The cause.'))
      expect(await lookUpJob(client, 'q', ADDRESS)).toMatchObject({
        state: 'finished',
        status: null,
        warning: expect.stringContaining('The cause.'),
      })
      await expect(lookUpJob(client, 'q', { topic: 't', id: 'a', key: undefined })).rejects.toMatchObject({
        code,
      })
    },
  )
})
