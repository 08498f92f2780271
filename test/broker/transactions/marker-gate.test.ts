import { describe, expect, it } from 'vitest'
import { MarkerGate } from '../../../src/broker/transactions/marker-sender.ts'
import { ManualClock } from '../../../src/testing/process/manual-clock.ts'
import { WiredTransaction } from './wired-transaction.ts'

describe('holding markers for a backup', () => {
  it('a decision waited for one hold -> the next hold waits for that decision', async () => {
    const gate = new MarkerGate(new ManualClock())
    await gate.hold('first', 1_000)
    const decision = {}
    expect(gate.enter(decision)).not.toBeNull()
    await expect(gate.hold('overlapping', 1_000)).rejects.toMatchObject({ code: 'SERVER_BUSY' })
    expect([gate.release('overlapping'), gate.release('first')]).toEqual([false, true])
    const second = gate.hold('second', 1_000)
    gate.release('second')
    await expect(second).rejects.toMatchObject({ code: 'CONCURRENT_TRANSACTIONS' })
    const third = gate.hold('third', 1_000)
    gate.leave(decision)
    await expect(third).resolves.toBeUndefined()
  })

  it('a decision has outlasted a lease -> nothing is held again until it ends', async () => {
    const clock = new ManualClock()
    const gate = new MarkerGate(clock)
    const decision = {}
    expect(gate.enter(decision)).toBeNull()
    const first = gate.hold('first', 1_000)
    clock.advance(1_000)
    await expect(first).rejects.toThrow('waiting for its markers')
    await expect(gate.hold('second', 1_000)).rejects.toThrow('waiting for its markers')
    expect(gate.whenReleased).toBeNull()
    gate.leave(decision)
    await expect(gate.hold('third', 1_000)).resolves.toBeUndefined()
  })

  it('OBJ-25: the hold is never released -> the marker and the response wait for the lease, and the cut is void', async () => {
    const tx = await new WiredTransaction().start()
    const { leaderEpoch } = tx.store.image
    await tx.begin('a')
    await expect(
      tx.coordinator.holdMarkers('h', 1_000, [{ partition: 0, leaderEpoch: leaderEpoch + 1 }]),
    ).rejects.toMatchObject({ code: 'NOT_COORDINATOR' })
    await tx.coordinator.holdMarkers('h', 1_000, [{ partition: 0, leaderEpoch }])
    let hasResponded = false
    const ended = tx.coordinator.end({ ...tx.producer, commit: true, version: 2 }).then(() => {
      hasResponded = true
    })
    await tx.stage.pass(500)
    expect([await tx.log(), hasResponded]).toEqual([['a'], false])
    await tx.stage.done(ended)
    await tx.untilComplete()
    expect([await tx.log(), tx.coordinator.releaseMarkers('h')]).toEqual([['a', 'COMMIT'], false])
  })
})
