import { describe, expect, it } from 'vitest'
import type { ClientContext } from '../../../src/client/cluster/client-context.ts'
import type { BrokerView } from '../../../src/client/cluster/cluster-view.ts'
import { WorkLoop } from '../../../src/client/cluster/work-loop.ts'
import type { Connection } from '../../../src/io/net/connection.ts'
import { TestClock } from '../test-clock.ts'

const BROKER: BrokerView = {
  ...{ brokerId: 1, url: 'ws://b1:1', fenced: false, isController: false, rack: null, cordoned: false },
}

/** A loop that notes each run, each dial and each failed dial. */
function newLoop() {
  const clock = new TestClock()
  const seen: unknown[] = []
  const listeners = new Set<() => void>()
  let failDial: (error: Error) => void = () => {}
  const context = {
    environment: { clock },
    connections: {
      dial: () => {
        seen.push('dial')
        return new Promise<Connection>((_resolve, reject) => {
          failDial = reject
        })
      },
    },
    metadata: {
      onUpdate: (listener: () => void) => {
        listeners.add(listener)
        return () => listeners.delete(listener)
      },
    },
  }
  const loop = new WorkLoop(context as unknown as ClientContext, {
    run: (nowMs, metadataUpdated) => seen.push([nowMs, metadataUpdated]),
    onDialFailed: (broker) => seen.push(`no broker ${broker.brokerId}`),
  })
  const updateMetadata = (): void => {
    for (const listener of listeners) listener()
  }
  return { clock, loop, seen, updateMetadata, failDial: () => failDial(new Error('refused')) }
}

describe('work loop', () => {
  it('all events of one turn: one run, which hears of new metadata once', async () => {
    const { clock, loop, seen, updateMetadata } = newLoop()
    loop.wake()
    updateMetadata()
    loop.wake()
    expect(seen).toEqual([])
    await clock.rest()
    loop.wake()
    await clock.rest()
    expect(seen).toEqual([
      [0, true],
      [0, false],
    ])
  })

  it('wakeAt: runs at that time', async () => {
    const { clock, loop, seen } = newLoop()
    loop.wakeAt(Number.POSITIVE_INFINITY)
    loop.wakeAt(20)
    await clock.run(100)
    expect(seen).toEqual([[20, false]])
  })

  it('dial: one at a time for each broker; a failure is told before the next run', async () => {
    const { clock, loop, seen, failDial } = newLoop()
    loop.dial(BROKER)
    loop.dial(BROKER)
    failDial()
    await clock.rest()
    loop.dial(BROKER)
    expect(seen).toEqual(['dial', 'no broker 1', [0, false], 'dial'])
  })

  it('close: nothing runs any more, and no timer is left', async () => {
    const { clock, loop, seen, updateMetadata, failDial } = newLoop()
    loop.dial(BROKER)
    loop.wakeAt(20)
    loop.wake()
    loop.close()
    updateMetadata()
    failDial()
    loop.wakeAt(30)
    expect(clock.pendingTimers).toBe(0)
    await clock.run(100)
    expect(seen).toEqual(['dial'])
  })
})
