// A cancellation that reports its outcome, as the CLI and the console send it.
import { describe, expect, it, vi } from 'vitest'
import { cancelTimerWithOutcome } from '../../../src/client/timer-cancellation.ts'
import { text } from '../../../src/index.ts'
import { VltavaError } from '../../../src/model/errors.ts'
import { WiredTimers } from './wired-timers.ts'

async function start() {
  const wired = await new WiredTimers({ settings: { 'offsets.topic.num.partitions': 1 } }).start()
  const client = wired.stage.newClient()
  const cancel = (timerId: string, dueMs: number | null = null, topic = 'jobs') =>
    wired.stage.done(cancelTimerWithOutcome(client, { topic, timerId, dueMs }))
  return { wired, client, cancel }
}

describe('the outcome of a cancellation', () => {
  it('at each step of the publication -> "cancelled" exactly if the record never arrives', async () => {
    const { wired, cancel } = await start()
    const outcomes = new Map<string, string>()
    for (let lagMs = -20; lagMs < 60; lagMs++) {
      const [id, deliverAt] = [`after ${lagMs}`, wired.nowMs + 300]
      await wired.send({ id, deliverAt })
      await wired.stage.pass(deliverAt + lagMs - wired.nowMs)
      outcomes.set(id, await cancel(id, deliverAt))
    }
    await wired.stage.pass(3_000)
    expect([...new Set(outcomes.values())].sort()).toEqual(['cancelled', 'not-found', 'too-late'])
    expect(await wired.values()).toEqual(
      [...outcomes.keys()].filter((id) => outcomes.get(id) !== 'cancelled'),
    )
  })

  it('delayed jobs with ids, at each step of the publication -> the same, and their status says so', async () => {
    const { wired, client, cancel } = await start()
    const { stage } = wired
    const emails = client.topic('emails', { value: text() })
    await stage.done(emails.create({ keyIndex: true, partitions: 1 }))
    const seen = new Set<string>()
    for (let lagMs = -20; lagMs < 60; lagMs += 2) {
      const id = `after ${lagMs}`
      await stage.done(emails.send(id, { id, delay: '1s' }))
      const { timerId, dueMs } = (await stage.done(emails.listTimers())).timers[0]!
      await stage.pass(dueMs + lagMs - wired.nowMs)
      const outcome = await cancel(timerId, dueMs, 'emails')
      await stage.pass(500)
      const { state } = await stage.done(emails.job({ queue: 'senders', id }).status())
      expect(state, outcome).toBe(outcome === 'cancelled' ? 'cancelled' : 'waiting')
      expect((await wired.values('emails')).includes(id)).toBe(outcome !== 'cancelled')
      seen.add(outcome)
    }
    expect([...seen].sort()).toEqual(['cancelled', 'not-found', 'too-late'])
  })

  it('the id has passed to a timer with another due time -> that one stays', async () => {
    const { wired, cancel } = await start()
    const deliverAt = wired.nowMs + 60_000
    await wired.send({ id: 'a', deliverAt })
    await wired.send({ id: 'a', deliverAt: deliverAt + 1 })
    expect([await cancel('a', deliverAt), await wired.pending()]).toEqual(['replaced', { jobs: 1 }])
    expect([await cancel('a'), await cancel('a'), await wired.pending()]).toEqual([
      'cancelled',
      'not-found',
      {},
    ])
  })

  it.each([
    ['the first response is lost', true, new VltavaError('REQUEST_TIMED_OUT')],
    ['the broker lacks the API', false, new VltavaError('UNSUPPORTED_VERSION')],
  ])('%s -> the timer ends, and the outcome is unknown', async (_, isServed, error) => {
    const { wired, cancel } = await start()
    await wired.send({ id: 'a', delay: '1h' })
    const serve = wired.timers.cancel.bind(wired.timers)
    vi.spyOn(wired.timers, 'cancel').mockImplementationOnce(async (request) => {
      if (isServed) await serve(request)
      throw error
    })
    expect([await cancel('a'), await wired.pending()]).toEqual(['sent', {}])
  })
})
