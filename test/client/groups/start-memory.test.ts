import { describe, expect, it } from 'vitest'
import { StartMemory } from '../../../src/client/groups/start-offset-resolver.ts'

const at = (recoveryCount: number, endOffset: number, endOffsetAtRecovery = 0) => ({
  recoveryCount,
  endOffset,
  endOffsetAtRecovery,
})
const offsets = (offset: number) => [{ topicId: 't', partition: 0, offset }]

function joined(): StartMemory {
  const memory = new StartMemory()
  memory.onHeartbeat(0)
  return memory
}

describe('StartMemory: the offsets of a topic are gone', () => {
  it.each([
    ['no recovery', at(0, 50), false],
    ['a recovery to a point that had them', at(1, 50, 10), false],
    ['a recovery to an earlier point', at(1, 50, 9), true],
    ['two recoveries, of which the first is unknown', at(2, 50, 40), true],
  ])(
    'they were seen at offset 10, and there was %s -> undone only if the point lacks them',
    (_, now, isUndone) => {
      const memory = joined()
      memory.onCommittedOffsets(offsets(7), at(0, 10))
      memory.onCommittedOffsets(offsets(9), at(0, 30))
      memory.onMembershipLost(true)
      expect([memory.isUndone('t', now), memory.offsetOf('t', 0)]).toEqual([isUndone, 7])
    },
  )

  it('the initial commit got no response -> any recovery may have undone it, also at the next attempt', () => {
    const memory = joined()
    memory.onInitialCommit(offsets(7), at(0, 10))
    memory.onInitialCommit(offsets(5), at(1, 50, 40))
    expect([memory.isUndone('t', at(1, 50, 40)), memory.offsetOf('t', 0)]).toEqual([true, 7])
  })

  it.each([
    [false, true],
    [true, false],
  ])(
    'the member rejoined after a recovery, and is removed again (it had started: %s) -> undone: %s',
    (hadStarted, isUndone) => {
      const memory = joined()
      memory.onCommittedOffsets(offsets(7), at(0, 10))
      memory.onMembershipLost(true)
      memory.onHeartbeat(1)
      memory.onMembershipLost(hadStarted)
      expect(['t', 'unseen'].map((topicId) => memory.isUndone(topicId, at(1, 50)))).toEqual([
        isUndone,
        isUndone,
      ])
    },
  )

  it('the member first joined after the recovery -> not undone', () => {
    const memory = new StartMemory()
    memory.onHeartbeat(1)
    expect(memory.isUndone('t', at(1, 50))).toBe(false)
  })
})
