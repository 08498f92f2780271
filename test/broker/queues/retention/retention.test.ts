import { describe, expect, it } from 'vitest'
import { Stage } from './stage.ts'

const JOBS = ['0', '1', '2', '3']

describe('retention that waits for queues', () => {
  it('JOB-05: a forgotten queue -> a warning and a metric name it, and deleting it frees the records', async () => {
    const stage = await Stage.start({}, { retention: 1, partitions: 2 })
    const { site } = stage
    await stage.drain('forgotten')
    for (const partition of [0, 1]) await stage.send(JOBS, partition)
    await stage.drain('a')
    expect(await stage.starts()).toEqual([0])
    expect(await stage.warnings()).toEqual([expect.stringMatching(/Topic jobs .* queue "forgotten"/)])
    expect(await stage.samples()).toEqual(['{topic="jobs",group="forgotten",reason="unfinished"} 8'])
    await site.done(site.admin.queues.delete('forgotten'))
    expect(await stage.starts()).toEqual([4])
    expect([await stage.warnings(), await stage.samples()]).toEqual([[], []])
  })
})
