import { expect, it } from 'vitest'
import { queue, run, unique } from './job-queue.ts'

it.each([
  ['an immediate send', {}],
  ['a delayed send', { delay: '1s' }],
] as const)('a waiting job is erased -> %s takes its id, and other keys keep theirs', (_, options) =>
  run(async ({ jobs, handler, started, until }) => {
    const first = jobs.work(queue, handler)
    await first.ready()
    await first.close()
    const isDuplicate = async (value: string, key: string, more = {}) =>
      (await jobs.send(value, { id: 'export', key, unique, ...more })).duplicate
    await isDuplicate('erased', 'ada')
    await isDuplicate('of bob', 'bob')
    await jobs.erase('ada')
    expect(await isDuplicate('after', 'ada', options)).toBe(false)
    expect([await isDuplicate('again', 'ada'), await isDuplicate('again', 'bob')]).toEqual([true, true])
    jobs.work(queue, handler)
    await until(() => started.includes('after'))
    expect(started).toEqual(['of bob', 'after'])
  }),
)
