import { describe, expect, it } from 'vitest'
import { drain, heldSamples, holdWarnings, logStarts, sendJobs, startWithJobs } from './retained-jobs.ts'

const JOBS = ['0', '1', '2', '3']

describe('retention that waits for queues', () => {
  it('JOB-05: a forgotten queue -> a warning and a metric name it, and deleting it frees the records', async () => {
    const stage = await startWithJobs({}, { retention: 1, partitions: 2 })
    await drain(stage, 'forgotten')
    for (const partition of [0, 1]) await sendJobs(stage, JOBS, partition)
    await drain(stage, 'a')
    expect(await logStarts(stage)).toEqual([0])
    expect(await holdWarnings(stage)).toEqual([expect.stringMatching(/Topic jobs .* queue "forgotten"/)])
    expect(await heldSamples(stage)).toEqual(['{topic="jobs",group="forgotten",reason="unfinished"} 8'])
    await stage.done(stage.admin.queues.delete('forgotten'))
    expect(await logStarts(stage)).toEqual([4])
    expect([await holdWarnings(stage), await heldSamples(stage)]).toEqual([[], []])
  })
})
