import { setImmediate } from 'node:timers/promises'
import { describe, expect, it } from 'vitest'
import { type Deferred, deferred } from '../../../src/base/async/promises.ts'
import {
  PartitionScheduler,
  type ReconcileTaskKind,
} from '../../../src/broker/partition/partition-scheduler.ts'
import { type PartitionKey, partitionKey } from '../../../src/model/ids.ts'

/** Each partition has one wanted step, which ends when the test says so. */
class Bench {
  readonly started: string[] = []
  readonly failures: unknown[] = []
  readonly inFlight = new Map<PartitionKey, Deferred<boolean>>()
  readonly #wanted = new Map<PartitionKey, ReconcileTaskKind>()
  readonly scheduler = new PartitionScheduler({
    nextReconcileTask: (key) => {
      const kind = this.#wanted.get(key)
      return kind === undefined ? null : { kind, run: () => this.#run(key, kind) }
    },
    onFailure: (error) => this.failures.push(error),
  })

  want(kind: ReconcileTaskKind | null, topicId: string, partitions: readonly number[]): void {
    for (const key of partitions.map((partition) => partitionKey(topicId, partition))) {
      if (kind === null) this.#wanted.delete(key)
      else this.#wanted.set(key, kind)
      this.scheduler.schedule(key).catch((error: unknown) => this.failures.push(error))
    }
  }

  async finishAll(): Promise<void> {
    for (const [key, step] of this.inFlight) {
      this.inFlight.delete(key)
      step.resolve(true)
      await setImmediate()
    }
  }

  #run(key: PartitionKey, kind: ReconcileTaskKind): Promise<boolean> {
    expect(this.inFlight.has(key)).toBe(false)
    this.#wanted.delete(key)
    this.started.push(`${kind} ${key}`)
    const step = deferred<boolean>()
    this.inFlight.set(key, step)
    return step.promise
  }
}

describe('the steps of partitions', () => {
  it('disk work waits -> writes go first, then reads, and topics take turns; a role change does not wait', async () => {
    const bench = new Bench()
    bench.want('cleanup', 'a', [0, 1, 2, 3, 4])
    bench.want('cleanup', 'b', [0])
    bench.scheduler.prioritize(partitionKey('a', 3), 'read')
    bench.scheduler.prioritize(partitionKey('a', 4), 'write')
    bench.scheduler.prioritize(partitionKey('a', 4), 'background')
    bench.want('role', 'c', [0])
    await bench.finishAll()
    const order = ['a/4', 'a/3', 'a/1', 'b/0', 'a/2'].map((key) => `cleanup ${key}`)
    expect(bench.started).toEqual(['cleanup a/0', 'role c/0', ...order])
    expect(bench.scheduler.size).toBe(0)
  })

  it('the wanted step changes -> a waiting one is replaced, and one in flight ends first', async () => {
    const bench = new Bench()
    bench.want('cleanup', 'a', [0, 1, 2])
    bench.want('create', 'a', [0, 1])
    bench.want(null, 'a', [2])
    expect(bench.started).toEqual(['cleanup a/0', 'create a/1'])
    await bench.finishAll()
    expect(bench.started).toEqual(['cleanup a/0', 'create a/1', 'create a/0'])
  })

  it('stop -> waits for the step in flight, and starts no other', async () => {
    const bench = new Bench()
    bench.want('cleanup', 'a', [0, 1])
    const stopped = bench.scheduler.stop().then(() => bench.inFlight.size)
    await setImmediate()
    await bench.finishAll()
    expect(await stopped).toBe(0)
    expect(bench.started).toEqual(['cleanup a/0'])
  })

  it('a step throws -> reported, and no other starts', async () => {
    const bench = new Bench()
    bench.want('cleanup', 'a', [0, 1])
    const error = new Error('a bug')
    bench.inFlight.get(partitionKey('a', 0))!.reject(error)
    await setImmediate()
    bench.want('role', 'b', [0])
    expect(bench.failures).toEqual([error])
    expect(bench.started).toEqual(['cleanup a/0'])
  })
})
