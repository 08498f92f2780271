import { describe, expect, it } from 'vitest'
import { decideRejoin, type RecoveryAnswer } from '../../../../src/core/metadata/recovery/decide-rejoin.ts'

function answer(nodeId: number, recoveryId: string, isStandby: boolean): RecoveryAnswer {
  const by = { nodeId, url: `ws://node-${nodeId}:1` }
  return { recoveryId, by, reason: 'refused', voters: isStandby ? [by] : null }
}

describe('decideRejoin', () => {
  it.each<[string, RecoveryAnswer[], string | null, string]>([
    ['no answer', [], null, 'nothing'],
    ['it is no standby', [answer(4, '1-a', false)], null, 'refused by 4'],
    [
      'only one of two nodes knows that it is a standby',
      [answer(2, '1-a', false), answer(4, '1-a', true)],
      '1-a',
      'rejoins through 4',
    ],
    [
      'only an earlier recovery lists it',
      [answer(4, '1-a', true), answer(5, '2-b', false)],
      null,
      'refused by 5',
    ],
    ['a later recovery has refused it before', [answer(4, '1-a', true)], '2-b', 'nothing'],
    ['two rival recoveries list it', [answer(4, '1-a', true), answer(5, '1-b', true)], null, 'refused by 4'],
  ])('%s (%#)', (_, answers, known, expected) => {
    const decided = decideRejoin(answers, known)
    const outcome =
      decided && `${decided.voters === null ? 'refused by' : 'rejoins through'} ${decided.by.nodeId}`
    expect(outcome ?? 'nothing').toBe(expected)
  })
})
