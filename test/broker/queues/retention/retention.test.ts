import { describe, expect, it } from 'vitest'
import { RetainedJobs } from './retained-jobs.ts'

const JOBS = ['0', '1', '2', '3']

describe('retention that waits for queues', () => {
  it('JOB-05: a forgotten queue -> a warning and a metric name it, and deleting it frees the records', async () => {
    const retained = await RetainedJobs.start({}, { retention: 1, partitions: 2 })
    const { site } = retained
    await retained.drain('forgotten')
    for (const partition of [0, 1]) await retained.send(JOBS, partition)
    await retained.drain('a')
    expect(await retained.starts()).toEqual([0])
    expect(await retained.warnings()).toEqual([expect.stringMatching(/Topic jobs .* queue "forgotten"/)])
    expect(await retained.samples()).toEqual(['{topic="jobs",group="forgotten",reason="unfinished"} 8'])
    await site.done(site.admin.queues.delete('forgotten'))
    expect(await retained.starts()).toEqual([4])
    expect([await retained.warnings(), await retained.samples()]).toEqual([[], []])
  })
})
