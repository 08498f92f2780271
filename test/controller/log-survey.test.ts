import { describe, expect, it } from 'vitest'
import { TaskScope } from '../../src/base/async/task-scope.ts'
import { surveyLogs } from '../../src/controller/unclean-elections.ts'
import { replicaLogs } from '../../src/core/metadata/replica-logs.ts'
import type { Connection } from '../../src/io/net/connection.ts'
import { VltavaError } from '../../src/model/errors.ts'
import { ManualClock } from '../../src/testing/process/manual-clock.ts'
import { clusterOf, incarnation, partition, TOPIC, withTopic } from '../core/metadata/cluster-fixture.ts'
import { logOf } from '../core/metadata/survey-fixture.ts'

describe('a survey of logs', () => {
  it('replicas that are late, fail, never finish, or are not connected -> each has its state at the timeout', async () => {
    const clock = new ManualClock()
    const replicas = [1, 2, 3, 4]
    const image = withTopic(clusterOf(replicas), [{ replicas, isr: [] }])
    const target = { topic: image.topics.get(TOPIC)!, partition: partition(image) }
    const readyAtMs = clock.monotonicMs() + 500
    const respond = (brokerId: number) => {
      const isLate = clock.monotonicMs() < readyAtMs
      if (brokerId === 2 && isLate) return Promise.reject(new VltavaError('CONNECTION_LOST'))
      const isPending = isLate || brokerId === 3
      return Promise.resolve({ body: { partitions: [{ isPending, log: isPending ? null : logOf('0:1') }] } })
    }
    const connections = new Map(
      [1, 2, 3].map((id) => [incarnation(id), { request: () => respond(id) } as unknown as Connection]),
    )
    const sessions = { connectionOf: (id: string) => connections.get(id) ?? null, isAlive: () => true }
    const tasks = new TaskScope({ clock, process: { fail: () => {} } })
    const survey = surveyLogs({ clock, tasks, sessions, image: () => image }, [target], 1_000)
    for (let step = 0; step < 20; step++) {
      await new Promise(setImmediate)
      clock.advance(50)
    }
    const states = replicaLogs(image, target, await survey).map(({ state }) => state)
    expect(states).toEqual(['reported', 'reported', 'silent', 'silent'])
  })
})
