import { expect, it } from 'vitest'
import { GRAY_FAULT_NAMES } from './gray-plan.ts'
import { runGray } from './gray-run.ts'

it.each(GRAY_FAULT_NAMES)(
  'GRAY: %s at the active controller -> the cluster does what it should, and no more',
  async (fault) => {
    const plan = { nodes: 3, voters: 3, fault, victim: 'controller', hasJournal: true } as const
    const { failure, marks } = await runGray({ seed: 1, invariants: false }, plan)
    expect(failure).toBeNull()
    expect(marks.has(`gray ${fault}`)).toBe(true)
  },
)
