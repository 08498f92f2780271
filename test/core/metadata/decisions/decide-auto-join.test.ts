import { describe, expect, it } from 'vitest'
import { type ClusterImage, withVoteChange } from '../../../../src/core/metadata/cluster-image.ts'
import {
  decideAutoJoin,
  nonVotersOf,
  type QuorumObservation,
} from '../../../../src/core/metadata/decisions/decide-voters.ts'
import { imageOfRecords, recordsOfImage } from '../../../../src/core/metadata/image-snapshot.ts'
import { NODES_MAX } from '../../../../src/model/limits.ts'
import { contextOf, decided } from '../cluster-fixture.ts'
import { formed, observed, onNewDisk, running, voterIds } from './quorum-fixture.ts'

/** Takes every due step, each on an image that was loaded from a snapshot, as a new active controller might. */
function settle(start: ClusterImage, observation: QuorumObservation) {
  const steps: string[] = []
  let image = start
  for (let i = 0; i < 20; i++) {
    const decision = decideAutoJoin(contextOf(image), observation)
    if (decision.response === null) break
    image = imageOfRecords(recordsOfImage(decided(image, decision)))
    steps.push(`${decision.response.change} ${decision.response.nodeId}`)
  }
  const left = nonVotersOf(image, observation).map(({ nodeId, state }) => `${nodeId} ${state}`)
  return { image, steps, left }
}

const ALONE = { initialVoters: [1] }
const NINE = [1, 2, 3, 4, 5, 6, 7, 8, 9]
const BEHIND = { isCaughtUp: false }

describe('auto-join', () => {
  it.each<[string, readonly number[], QuorumObservation, string[], string[]]>([
    ['a new disk', [1, 2, 3], observed([1, 2, onNewDisk(3)]), ['replaced 3', 'joined 3'], []],
    ['a new disk that lags', [1, 2, 3], observed([1, 2, onNewDisk(3, BEHIND)]), [], ['3 joining']],
    [
      'the former disk is still heard',
      [1, 2, 3],
      observed([1, 2, onNewDisk(3)], { isSilent: () => false }),
      [],
      ['3 joining'],
    ],
    [
      'a new disk without a responsive majority',
      [1, 2, 3],
      observed([1, running(2, BEHIND), onNewDisk(3)]),
      [],
      ['3 joining'],
    ],
    [
      'a new disk at an unknown address',
      [1, 2, 3],
      observed([1, 2, onNewDisk(3)], { configured: [1, 2] }),
      [],
      ['3 other-address'],
    ],
    [
      'a new disk that an earlier release left without a vote',
      [1, 2, 3],
      observed([1, 2, onNewDisk(3, { isNewcomer: false })]),
      ['replaced 3', 'joined 3'],
      [],
    ],
    [
      'two new disks of five',
      [1, 2, 3, 4, 5],
      observed([1, 2, 3, onNewDisk(4), onNewDisk(5)], { configured: [4, 5] }),
      ['replaced 4', 'joined 4', 'replaced 5', 'joined 5'],
      [],
    ],
    ['a voter is down', [1, 2, 3], observed([1, 2]), [], []],
    ['one grows to three', [1], observed([1, 2, 3], ALONE), ['joined 2', 'joined 3'], []],
    ['one grows to two', [1], observed([1, 2], ALONE), [], ['2 standby', '3 not-started']],
    ['the third lags', [1], observed([1, 2, running(3, BEHIND)], ALONE), [], ['2 joining', '3 joining']],
    ['a fourth', [1, 2, 3], observed([1, 2, 3, 4]), ['joined 4'], []],
    ['a fourth while a voter is down', [1, 2, 3], observed([1, 2, 4]), [], ['4 joining']],
    [
      'a fourth and a fifth while a voter is down',
      [1, 2, 3],
      observed([1, 2, 4, 5]),
      ['joined 4', 'joined 5'],
      [],
    ],
    ['a tenth', NINE, observed([...NINE, 10]), [], ['10 standby']],
    [
      'an initial voter that an earlier release removed',
      [1, 2],
      observed([1, 2, onNewDisk(3)]),
      [],
      ['3 removed'],
    ],
    [
      'a learner of an earlier release',
      [1, 2, 3],
      observed([1, 2, 3, running(4, { isNewcomer: false })]),
      ['removed 4'],
      ['4 removed'],
    ],
  ])('%s', (_, voters, observation, steps, left) => {
    expect(settle(formed(...voters), observation)).toMatchObject({ steps, left })
  })

  it('a learner of an earlier release gets a new disk -> it stays without a vote', () => {
    const { image } = settle(formed(1, 2, 3), observed([1, 2, 3, running(4, { isNewcomer: false })]))
    expect(settle(image, observed([1, 2, 3, onNewDisk(4)]))).toMatchObject({ steps: [], left: ['4 removed'] })
  })

  it('a voter that is not configured -> only a new disk at its address replaces it', () => {
    const { image } = settle(formed(1, 2, 3), observed([1, 2, 3, 4]))
    const elsewhere = onNewDisk(4, { url: 'ws://elsewhere:1' })
    expect(settle(image, observed([1, 2, 3, elsewhere])).left).toEqual(['4 other-address'])
    expect(settle(image, observed([1, 2, 3, onNewDisk(4)])).steps).toEqual(['replaced 4', 'joined 4'])
  })

  it('the node stops between the steps -> it is missing, and joins when it is back on any disk', () => {
    const start = formed(1, 2, 3)
    const between = decided(start, decideAutoJoin(contextOf(start), observed([1, 2, onNewDisk(3)])))
    expect(voterIds(between)).toEqual([1, 2])
    expect(settle(between, observed([1, 2], { configured: [1] })).left).toEqual(['3 missing'])
    expect(settle(between, observed([1, 2, running(3, { isNewcomer: false })])).steps).toEqual(['joined 3'])
  })

  it('more nodes change than a cluster can have -> the oldest change is forgotten', () => {
    const change = (nodeId: number) => ({ nodeId, change: 'removed', formerDirectoryId: null }) as const
    const full = new Map(Array.from({ length: NODES_MAX }, (_, nodeId) => [nodeId, change(nodeId)]))
    const changes = withVoteChange(full, change(NODES_MAX))
    expect([changes.size, changes.has(0), changes.has(NODES_MAX)]).toEqual([NODES_MAX, false, true])
  })
})
