// Variations of the tests in the quick file.

import { describe, it } from 'vitest'
import type { Stage } from '../../../support/stage.ts'
import { checkReassignedLastCopy, checkRepairBefore } from './damaged-topic.ts'

describe('an object of the right size is corrupt, and nobody knows', () => {
  it.each([[[1, 2]]])(
    'the replica with the last copy is reassigned to %j -> it is repaired first',
    checkReassignedLastCopy,
  )
})

describe('the log that stays is corrupt, and nobody knows', () => {
  it.each<[string, (admin: Stage['client']['admin']) => Promise<unknown>]>([
    ['a drain', (admin) => admin.brokers.drain({ broker: 2, allowFewerReplicas: true })],
    [
      'a lower replication factor',
      (admin) => admin.alterReplicationFactor({ topic: 't', replicationFactor: 1 }),
    ],
  ])('%s -> it is repaired before the other replica goes', (_, remove) => checkRepairBefore(remove))
})
