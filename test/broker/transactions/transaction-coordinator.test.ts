import { describe, expect, it, vi } from 'vitest'
import { holdMarkers, moveCoordinator } from './coordinator-faults.ts'
import { WiredTransaction } from './wired-transaction.ts'

describe.each([1, 2] as const)('markers of transaction version %d', (version) => {
  it('TX-06: the response to a marker is lost -> it is repeated, and the transaction completes', async () => {
    const tx = await new WiredTransaction(version).start()
    const handle = tx.leader.markers.handle.bind(tx.leader.markers)
    vi.spyOn(tx.leader.markers, 'handle').mockImplementationOnce((...args) =>
      handle(...args).then(() => new Promise(() => {})),
    )
    await tx.begin('a')
    await tx.end(true)
    expect([await tx.untilComplete(), await tx.log()]).toEqual(['complete-commit', ['a', 'COMMIT', 'COMMIT']])
  })

  it('TX-07: the coordinator moves away and back while markers are in flight -> completes', async () => {
    const tx = await new WiredTransaction(version).start()
    const release = holdMarkers(tx)
    await tx.begin('a')
    await tx.end(false)
    for (const leader of [tx.leader.nodeId, tx.coordinatorNode.id]) await moveCoordinator(tx, leader)
    expect(await tx.state()).toBe('prepare-abort')
    release()
    expect([await tx.untilComplete(), tx.unstableOffsets]).toEqual(['complete-abort', 0])
  })
})
