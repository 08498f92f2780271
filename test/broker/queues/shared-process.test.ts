// A broker and its workers in one process, as with startBroker: they crash and pause together.
import { describe, expect, it } from 'vitest'
import { checkCrashingJob, start } from './shared-process.ts'

describe("workers in the broker's process", () => {
  it.each([{ concurrency: 4 }])(
    'a job ends the process as it starts, with %o -> each crash counts, and only that job becomes a dead letter',
    checkCrashingJob,
  )

  it('the broker stops gracefully during the only attempt of a worker elsewhere -> the attempt does not count', async () => {
    const { stage, node, runs, work, untilRun, letters } = await start(['endless'])
    work({ retry: { attempts: 1 }, concurrency: 2 })
    await untilRun('endless 1')
    node.stop()
    await stage.until(() => node.currentIncarnation === null)
    node.start()
    expect(await letters()).toEqual([])
    expect(runs).toEqual(['endless 1', 'endless 1'])
  })

  it('storing a delivery takes longer than the lock -> the job still gets its only attempt', async () => {
    const { stage, node, jobs, runs, work, untilRun, letters } = await start(['first'])
    work({ retry: { attempts: 1 }, lockDuration: '1s' })
    await untilRun('first 1')
    node.disk.extraDelayMs = () => 800
    await stage.done(jobs.send('slow'))
    await untilRun('slow 1')
    node.disk.extraDelayMs = () => 0
    expect(await letters()).toEqual([])
    expect(runs).toEqual(['first 1', 'slow 1'])
  })

  it('the process pauses beyond the session of the broker, but within the lock -> the job keeps its lock', async () => {
    const { stage, node, runs, work, untilRun } = await start(['endless'])
    const application = work({ concurrency: 2 })
    await untilRun('endless 1')
    for (let i = 0; i < 10; i++) {
      for (const part of [node, application]) part.pause()
      await stage.pass(5_000)
      for (const part of [node, application]) part.resume()
      await stage.pass(1_030)
    }
    expect(stage.events).not.toContain('broker-fenced')
    expect(runs).toEqual(['endless 1'])
  })
})
