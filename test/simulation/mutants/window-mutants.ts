// Bugs in the window of a fetch (ADR 105).
import type { Mutant } from './mutant.ts'

export const WINDOW_MUTANTS: readonly Mutant[] = [
  {
    id: 'F1',
    name: 'a leader counts what it has pushed as replicated',
    item: 'CHK-4',
    edit: {
      file: 'src/broker/fetch/follower-fetch.ts',
      text: 'const fetchOffset = offsetAfter(batches)',
      replacement:
        'const fetchOffset = offsetAfter(batches); role!.followerFlushed({ ...position, leaderEpoch: role!.leaderEpoch, flushedOffset: fetchOffset, logEndOffset: fetchOffset, nowMs: this.#context.environment.clock.monotonicMs() })',
    },
    killer: { kind: 'simulation', expected: /INV-|CHK-/ },
  },
  {
    id: 'F2',
    name: 'a follower reports pushed batches as fsynced when they are written',
    item: 'CHK-4',
    edit: {
      file: 'src/broker/following/pushed-responses.ts',
      text: 'onAppended(key, position.flushedOffset)',
      replacement: 'onAppended(key, position.fetchOffset)',
    },
    killer: {
      kind: 'tests',
      files: ['test/broker/following/continued-fetches.test.ts'],
      expected: /before its fsync/,
      reason: 'small appends are fsynced by their write',
    },
  },
  {
    id: 'F3',
    name: 'a follower stays in the window after a failed write',
    item: 'REP-41',
    edit: {
      file: 'src/broker/following/pushed-responses.ts',
      text: 'state === null || state.body.fetchOffset !== nextOffset',
      replacement: 'state === null',
    },
    killer: {
      kind: 'tests',
      files: ['test/broker/following/continued-fetches.test.ts'],
      expected: /the write fails/,
      reason: 'the backoff and the log itself refuse the gap too',
    },
  },
  {
    id: 'F4',
    name: 'pushes wait for a slow disk without a limit',
    item: 'ADR 105',
    edit: {
      file: 'src/broker/following/pushed-responses.ts',
      text: 'this.#waitingBytes <= this.#options.waitingMaxBytes()',
      replacement: 'true',
    },
    killer: {
      kind: 'tests',
      files: ['test/broker/following/continued-fetches.test.ts'],
      expected: /more pushes wait/,
      reason: 'the simulation does not check memory',
    },
  },
  {
    id: 'F5',
    name: 'pushes go on beyond the bytes of the window',
    item: 'ADR 105',
    edit: {
      file: 'src/broker/fetch/fetch-handler.ts',
      text: 'session.window.pushedBytes += totalBytes(result.payload)',
      replacement: 'session.window.pushedBytes += 0',
    },
    killer: {
      kind: 'tests',
      files: ['test/broker/fetch/follower-fetch.test.ts'],
      expected: /bytes are used up/,
      reason: 'the simulation does not check memory',
    },
  },
  {
    id: 'F6',
    name: 'a session announces the next offset, but stays at the old one',
    item: 'REP-41',
    edit: {
      file: 'src/broker/fetch/fetch-handler.ts',
      text: 'session.advance(partition, next)',
      replacement: 'session.advance(partition, partition.position)',
    },
    killer: {
      kind: 'tests',
      files: ['test/broker/fetch/follower-fetch.test.ts'],
      expected: /bytes are used up/,
      reason: 'fetchers refuse the repeated batches, and fetch again',
    },
  },
  {
    id: 'F7',
    name: "a follower's report counts in another leader epoch",
    item: 'REP-14',
    edit: {
      file: 'src/core/replication/partition-leader.ts',
      text: 'flush.leaderEpoch === this.leaderEpoch &&',
      replacement: '(flush.logEndOffset !== undefined || flush.leaderEpoch === this.leaderEpoch) &&',
    },
    killer: {
      kind: 'tests',
      files: ['test/broker/fetch/follower-fetch.test.ts'],
      expected: /report of its epochs/,
      reason: 'a report must be overtaken by a fetch of the next epoch',
    },
  },
  {
    id: 'F8',
    name: 'pushes are not charged to the quota',
    item: 'ADR 105',
    edit: { file: 'src/io/net/router.ts', text: 'this.#chargeQuota(call, message)', replacement: '0' },
    killer: {
      kind: 'tests',
      files: ['test/scenarios/links/fetch-window.slow.test.ts'],
      expected: /has a quota/,
      reason: 'the simulation does not check rates',
    },
  },
]
