// Waits that depend on a setting, when that setting changes.
import { setImmediate } from 'node:timers/promises'
import { describe, expect, it } from 'vitest'
import { TaskScope } from '../../../src/base/async/task-scope.ts'
import { silentLog } from '../../../src/base/log.ts'
import type { BrokerEnvironment } from '../../../src/broker/common/broker-environment.ts'
import type { Partition } from '../../../src/broker/partition/partition.ts'
import { LogCleaner } from '../../../src/broker/upkeep/log-cleaner.ts'
import { RetentionCheck } from '../../../src/broker/upkeep/retention-check.ts'
import { EMPTY_IMAGE } from '../../../src/core/metadata/cluster-image.ts'
import { ManualClock } from '../../../src/testing/process/manual-clock.ts'
import { MemoryProcess } from '../../../src/testing/process/memory-process.ts'
import { testContext } from '../test-context.ts'

const DAY_MS = 86_400_000

const clockCheck = { now: async () => ({ wallMs: 0, monotonicMs: 0, isTrusted: true }) }

function environment() {
  const clock = new ManualClock()
  return {
    clock,
    tasks: new TaskScope({ clock, process: new MemoryProcess() }),
    environment: { clock, log: silentLog } as unknown as BrokerEnvironment,
  }
}

describe('a setting changes while something waits by it', () => {
  it('log.retention.check.interval.ms -> the next check comes by the new interval, and one by the old does not', async () => {
    const { clock, tasks, environment: of } = environment()
    const settings = { retentionCheckIntervalMs: DAY_MS }
    let checks = 0
    const registry = {
      get hostedPartitions() {
        checks++
        return []
      },
    }
    const retention = new RetentionCheck(testContext({ tasks, environment: of, settings, registry }), {
      clockCheck,
      isHeld: () => false,
      queueRetention: () => expect.unreachable(),
      requestTieredRetention: () => false,
    })
    retention.start()
    clock.advance(1_000)
    retention.settingsChanged()
    expect(clock.pendingTimers).toBe(1)
    settings.retentionCheckIntervalMs = 500
    retention.settingsChanged()
    expect(clock.pendingTimers).toBe(1)
    clock.advance(499)
    expect(checks).toBe(0)
    clock.advance(1)
    await setImmediate()
    expect(checks).toBe(1)
    clock.advance(500)
    await setImmediate()
    expect(checks).toBe(2)
    await tasks.stop()
    retention.settingsChanged()
    settings.retentionCheckIntervalMs = 1
    retention.settingsChanged()
    expect(clock.pendingTimers).toBe(0)
  })

  it('log.cleaner.backoff.ms -> the cleaner looks at once, and sleeps by the new one', async () => {
    const { clock, tasks, environment: of } = environment()
    const settings = { backoffMs: DAY_MS, dedupeBufferBytes: 1, ioMaxBytesPerSecond: 1 }
    let looks = 0
    const compaction = {
      isEnabled: true,
      plan: async () => {
        looks++
        return { isDue: false, dirtyRatio: 0 }
      },
    }
    const partition = { key: 'k', compactableBelow: 0, log: { compaction } } as unknown as Partition
    const registry = { hostedPartitions: [partition], appliedImage: EMPTY_IMAGE, find: () => partition }
    const cleaner = new LogCleaner(
      testContext({ tasks, environment: of, settings: { cleaner: settings }, registry }),
      { clockCheck },
    )
    cleaner.partitionsChanged()
    await setImmediate()
    expect(looks).toBe(1)
    settings.backoffMs = 100
    cleaner.settingsChanged()
    await setImmediate()
    expect(looks).toBe(2)
    clock.advance(100)
    await setImmediate()
    expect(looks).toBe(3)
    await tasks.stop()
  })
})
