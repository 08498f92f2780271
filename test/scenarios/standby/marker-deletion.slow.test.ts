// Nodes die and start at random moments around the deletion of a topic, or of its records, in which a key was erased.

import { expect, it } from 'vitest'
import { seededRandom } from '../../../src/base/random.ts'
import { text } from '../../../src/client/browser.ts'
import { DATA_DIR } from '../../../src/testing/simulation/simulated-cluster.ts'
import { isOnDisk, startRegions, untilPoint } from './regions.ts'

const SEEDS = Array.from({ length: 14 }, (_, i) => i + 1)
const NODES = [1, 2, 3, 4]

it.each(SEEDS)('seed %d -> no node keeps a dead letter or result of the erased key', async (seed) => {
  const random = seededRandom(seed)
  const stage = await startRegions({ seed, settings: { 'log.segment.delete.delay.ms': 0 } })
  const { client } = stage
  const [jobs, results] = [
    client.topic('jobs', { value: text() }),
    client.topic('results', { value: text() }),
  ]
  for (const topic of [jobs, results])
    await stage.done(topic.create({ keyIndex: true, replicationFactor: 1 + 2 * random.below(2) }))
  for (const key of ['ada', 'bob'])
    for (const outcome of ['good', 'bad']) await stage.done(jobs.send(`${outcome} job of ${key}`, { key }))
  const run = async ({ value }: { value: string }): Promise<string> => {
    if (value.startsWith('bad')) throw new Error('failed')
    return `result: ${value}`
  }
  const worker = jobs.work('mail', run, { retry: { attempts: 1 }, results })
  await stage.pass(10_000)
  await stage.done(worker.close())
  await untilPoint(stage)

  await stage.done(jobs.erase('ada'))
  const deletesTopic = random.below(2) === 0
  const remove = (): Promise<unknown> =>
    deletesTopic
      ? client.admin.deleteTopic('jobs')
      : client.admin.deleteRecords({ topic: 'jobs', partition: 0, before: 'end' })
  const killed = NODES.filter(() => random.below(3) > 0)
  for (const id of killed) stage.kill(id)
  await stage.pass(random.below(2) * random.below(5_000))
  const first = remove().catch(() => {})
  while (killed.length > 0) {
    stage.node(killed.splice(random.below(killed.length), 1)[0]!).start()
    await stage.pass(random.below(2) * random.below(6_000))
  }
  await stage.done(first)
  await stage.untilAllReady()
  await stage.pass(10_000)
  if ((await stage.done(client.admin.listTopics())).some(({ name }) => name === 'jobs'))
    await stage.done(remove())

  // The journal keeps recent writes for a few minutes, so only the logs count.
  await stage.pass(5_000)
  const holders = (content: string): number[] =>
    NODES.filter((id) => isOnDisk(stage, id, content, `${DATA_DIR}/topics`))
  expect([holders('bad job of ada'), holders('result: good job of ada')]).toEqual([[], []])
  expect([holders('bad job of bob'), holders('result: good job of bob')]).toEqual(
    Array(2).fill(expect.arrayContaining([4])),
  )
})
