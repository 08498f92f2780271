import { describe, expect, it } from 'vitest'
import type { ClusterImage } from '../../../../src/core/metadata/cluster-image.ts'
import {
  decideAddVoter,
  decideAutoJoin,
  decideRemoveVoter,
} from '../../../../src/core/metadata/decisions/decide-voters.ts'
import { imageOfRecords, recordsOfImage } from '../../../../src/core/metadata/image-snapshot.ts'
import { VOTERS_MAX } from '../../../../src/model/limits.ts'
import { contextOf, decided, directory, id128 } from '../cluster-fixture.ts'
import { formed, observed, onNewDisk, running, voterIds } from './quorum-fixture.ts'

const DECIDE = { add: decideAddVoter, remove: decideRemoveVoter }

function change(
  image: ClusterImage,
  kind: 'add' | 'remove',
  nodeId: number,
  directoryId = directory(nodeId),
) {
  return DECIDE[kind](contextOf(image), { nodeId, directoryId }, observed([1, 2, 3, 4]))
}

describe('change the voters', () => {
  it('one more, one less -> a record of all that vote from then on, and what the quorum has to agree to', () => {
    const before = formed(1, 2, 3)
    const added = change(before, 'add', 4)
    expect(added.voterChange).toEqual({ kind: 'add', nodeId: 4, directoryId: directory(4) })
    const four = decided(before, added)
    expect(voterIds(four)).toEqual([1, 2, 3, 4])
    expect(four.voters.at(-1)?.url).toBe('ws://controller-4:1')
    expect(imageOfRecords(recordsOfImage(four))).toEqual(four)
    const removed = change(four, 'remove', 1)
    expect(removed.records).toMatchObject([
      { type: 'voters-changed', cause: { kind: 'operator' } },
      { type: 'vote-changed', nodeId: 1, change: 'removed' },
    ])
    expect(voterIds(decided(four, removed))).toEqual([2, 3, 4])
  })

  it.each([
    ['add', 2, undefined, 'DUPLICATE_VOTER', /votes already/],
    ['add', 2, 'another', 'DUPLICATE_VOTER', /If that one is lost, remove it first/],
    ['remove', 5, undefined, 'VOTER_NOT_FOUND', /is no voter/],
    ['remove', 2, 'another', 'VOTER_NOT_FOUND', /votes with directory/],
    ['remove', 4, 'another', 'VOTER_NOT_FOUND', /is no voter/],
  ] as const)('%s node %i with directory %s -> %s', (kind, nodeId, disk, code, message) => {
    const image = formed(1, 2, 3)
    const directoryId = disk === undefined ? directory(nodeId) : id128(disk)
    expect(() => change(image, kind, nodeId, directoryId)).toThrow(
      expect.objectContaining({ code, message: expect.stringMatching(message) }),
    )
  })

  it('the last voter, and one more than there may be -> INVALID_REQUEST', () => {
    expect(() => change(formed(1), 'remove', 1)).toThrow(/is the only voter/)
    const most = Array.from({ length: VOTERS_MAX }, (_, i) => i + 1)
    expect(() => change(formed(...most), 'add', 99)).toThrow(/at most 9 are possible/)
  })
})

describe('an operator beside the auto-join of a new disk', () => {
  const observation = observed([1, 2, onNewDisk(3)])
  const step = (image: ClusterImage): ClusterImage =>
    decided(image, decideAutoJoin(contextOf(image), observation))
  const afterSteps = (count: number): ClusterImage =>
    count === 0 ? formed(1, 2, 3) : step(afterSteps(count - 1))
  const run = (
    image: ClusterImage,
    kind: 'add' | 'remove',
    directoryId: string | null = null,
  ): ClusterImage => decided(image, DECIDE[kind](contextOf(image), { nodeId: 3, directoryId }, observation))
  const REPLACED = { nodeId: 3, directoryId: onNewDisk(3).directoryId }

  it.each([0, 1, 2])('remove-voter after %i steps -> the node stays out until add-voter', (steps) => {
    const removed = step(step(run(afterSteps(steps), 'remove')))
    expect(voterIds(removed)).toEqual([1, 2])
    expect(() => run(removed, 'remove')).toThrow(expect.objectContaining({ code: 'VOTER_NOT_FOUND' }))
    expect(run(removed, 'add').voters.at(-1)).toMatchObject(REPLACED)
  })

  it.each([0, 1, 2])(
    'remove-voter of the lost directory after %i steps, then add-voter -> both succeed',
    (steps) => {
      expect(run(run(afterSteps(steps), 'remove', directory(3)), 'add').voters.at(-1)).toMatchObject(REPLACED)
    },
  )

  it('add-voter alone -> is retried until the lost directory is removed, and then succeeds', () => {
    expect(() => run(afterSteps(0), 'add')).toThrow(expect.objectContaining({ code: 'VOTER_NOT_READY' }))
    for (const steps of [1, 2]) expect(run(afterSteps(steps), 'add').voters.at(-1)).toMatchObject(REPLACED)
  })

  it('add-voter of a node that joined, and is silent now -> no success for a disk that may be lost', () => {
    const silent = observed([1, 2, running(3, { ...REPLACED, isCaughtUp: false })])
    expect(() => decideAddVoter(contextOf(afterSteps(2)), { nodeId: 3, directoryId: null }, silent)).toThrow(
      expect.objectContaining({ code: 'VOTER_NOT_READY' }),
    )
  })
})
