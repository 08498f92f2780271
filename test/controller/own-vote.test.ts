import { describe, expect, it } from 'vitest'
import { type OwnVoteFacts, ownVoteOf, THIRD_CONTROLLER_WAIT_MS } from '../../src/controller/auto-joiner.ts'
import { EMPTY_IMAGE } from '../../src/core/metadata/cluster-image.ts'
import { formed, onNewDisk, running } from '../core/metadata/decisions/quorum-fixture.ts'

const ALONE = { image: formed(1), initialVoters: [1] }

describe('the vote of controller 3', () => {
  it.each<[string, Partial<OwnVoteFacts>, string]>([
    ['committed', {}, 'voter'],
    ['in a log that has not caught up', { isCaughtUp: false }, 'pending'],
    ['before the cluster is formed', { image: EMPTY_IMAGE }, 'pending'],
    ['of its former disk', onNewDisk(3), 'pending'],
    ['removed', { image: formed(1, 2) }, 'removed'],
    ['due as the third', { image: formed(1, 2), initialVoters: [1] }, 'pending'],
    ['the second of two', { ...ALONE, configuredCount: 2 }, 'standby'],
    ['the second of three', ALONE, 'pending'],
    [
      'the second of three, whose third does not start',
      { ...ALONE, uptimeMs: THIRD_CONTROLLER_WAIT_MS },
      'standby',
    ],
    ['the tenth', { ...ALONE, image: formed(1, 2, 4, 5, 6, 7, 8, 9, 10) }, 'standby'],
  ])('%s', (_, change, state) => {
    const facts = {
      ...running(3),
      image: formed(1, 2, 3),
      initialVoters: [1, 2, 3],
      configuredCount: 3,
      uptimeMs: 0,
    }
    expect(ownVoteOf({ ...facts, ...change }).state).toBe(state)
  })
})
