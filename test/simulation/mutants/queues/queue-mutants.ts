// Bugs in queues and timers. Only the seeds that run queues can detect them.
import type { Mutant } from '../mutant.ts'

export const QUEUE_MUTANTS: readonly Mutant[] = [
  {
    id: 'U1',
    name: 'the stored state leaves out the records that members hold',
    item: 'Q-11',
    edit: {
      file: 'src/core/queues/snapshot.ts',
      text: "appendMerged(ranges, range.state === 'acquired' ? returned(range) : range)",
      replacement: "if (range.state !== 'acquired') appendMerged(ranges, range)",
    },
    killer: { kind: 'simulation', expected: /LOST-JOB/ },
  },
  {
    id: 'U2',
    name: 'a dead letter lacks the key and value of its record',
    item: 'LOST-JOB',
    edit: {
      file: 'src/broker/queues/dead-letter-writer.ts',
      text: 'copiesRecord: core.policy.copiesRecord',
      replacement: 'copiesRecord: false',
    },
    killer: { kind: 'simulation', expected: /LOST-JOB/ },
  },
  {
    id: 'U3',
    name: 'a queue delivers the records of aborted transactions',
    item: 'Q-14',
    edit: {
      file: 'src/core/queues/response-batches.ts',
      text: 'new AbortedBatches(read.aborted)',
      replacement: 'new AbortedBatches([])',
    },
    killer: { kind: 'simulation', expected: /ABORTED-READ/ },
  },
  {
    id: 'U4',
    name: 'an acknowledgement is confirmed before it is stored',
    item: 'Q-01',
    edit: {
      file: 'src/broker/queues/share-partition-host.ts',
      text: 'const storeError = await (isDelayed ? stateWriter.whenStoredLater() : stateWriter.whenStored())',
      replacement: 'const storeError = null as VltavaError | null',
    },
    killer: { kind: 'simulation', expected: /AFTER-ACCEPT/ },
  },
  {
    id: 'U5',
    name: 'the end of one session releases the records of all members',
    item: 'ONE-HOLDER',
    edit: {
      file: 'src/core/queues/share-partition.ts',
      text: 'if (range.lock?.memberId !== memberId) return range',
      replacement: 'if (range.lock === null) return range',
    },
    killer: { kind: 'simulation', expected: /ONE-HOLDER/ },
  },
  {
    id: 'U6',
    name: 'a new leader forgets the backoffs',
    item: 'EARLY',
    edit: {
      file: 'src/core/queues/snapshot.ts',
      text: 'reader.integer() - elapsedMs',
      replacement: 'Math.min(0, reader.integer())',
    },
    killer: { kind: 'simulation', expected: /EARLY/ },
  },
  {
    id: 'U7',
    name: "a timer becomes due by its broker's clock alone",
    item: 'Q-26',
    edit: {
      file: 'src/broker/timers/timer-clock.ts',
      text: '    if (!this.#isTrusted || readings.length === 0) return null\n',
      replacement: '    if (clock.wallMs() > 0) return clock.wallMs()\n',
    },
    killer: { kind: 'simulation', expected: /EARLY/ },
  },
  {
    id: 'U8',
    name: 'a timer is removed outside of the transaction that publishes it',
    item: 'Q-26',
    edit: {
      file: 'src/broker/timers/timer-publication.ts',
      text: 'buildTombstones(storedKeys, timestampMs, cpu, publisher)',
      replacement: 'buildTombstones(storedKeys, timestampMs, cpu)',
    },
    killer: { kind: 'simulation', expected: /TIMER-ONCE|SCHEDULE/ },
  },
  {
    id: 'U10',
    name: 'a schedule moves on outside of the transaction that publishes its run',
    item: 'JOB-06',
    edit: {
      file: 'src/broker/timers/timer-publication.ts',
      text: 'buildSuccessors(published, timestampMs, cpu, publisher)',
      replacement: 'buildSuccessors(published, timestampMs, cpu)',
    },
    killer: { kind: 'simulation', expected: /SCHEDULE/ },
  },
  {
    id: 'U9',
    name: 'retention waits only for the queues that the leader has loaded',
    item: 'JOB-01',
    edit: {
      file: 'src/broker/queues/queue-retention.ts',
      text: 'Math.min(expiredBelow, slowest?.finishedBelow ?? 0)',
      replacement: 'Math.min(expiredBelow, this.#slowestLoadedQueue(role)?.finishedBelow ?? expiredBelow)',
    },
    killer: { kind: 'simulation', expected: /RETENTION/ },
  },
  {
    id: 'U11',
    name: 'a new leader ignores the keys of jobs in backoff',
    item: 'JOB-16',
    edit: {
      file: 'src/core/queues/key-order.ts',
      text: 'if (keyHash !== NO_KEY)',
      replacement: 'if (keyHash !== NO_KEY && isAvailable)',
    },
    killer: { kind: 'simulation', expected: /KEY-ORDER/ },
  },
  {
    id: 'U12',
    name: 'a new coordinator forgets the permits that are in use',
    item: 'JOB-21',
    edit: {
      file: 'src/core/groups/permit-pool.ts',
      text: 'if (permits === undefined) continue',
      replacement: 'if (permits === undefined || nowMs >= 0) continue',
    },
    killer: { kind: 'simulation', expected: /LIMITS/ },
  },
  {
    id: 'U13',
    name: 'used permits return to the rate limit',
    item: 'JOB-21',
    edit: {
      file: 'src/core/groups/permit-pool.ts',
      text: 'before.unusedCount - unusedCount - usedCount',
      replacement: 'before.unusedCount - unusedCount - Math.min(usedCount, 1)',
    },
    killer: { kind: 'simulation', expected: /LIMITS/ },
  },
  {
    id: 'U14',
    name: 'a partition requests permits for its backlog, without a free slot',
    item: 'JOB-21',
    edit: {
      file: 'src/core/queues/held-permits.ts',
      text: 'Math.min(readyCount, slotCount + (hasLastAttempts ? 1 : 0))',
      replacement: 'Math.min(readyCount, readyCount + slotCount + (hasLastAttempts ? 1 : 0))',
    },
    killer: { kind: 'simulation', expected: /IDLE-SLOT/ },
  },
  {
    id: 'U15',
    name: 'a job that was cancelled while it ran is delivered again',
    item: 'AFTER-CANCEL',
    edit: {
      file: 'src/core/queues/share-partition.ts',
      text: "range.lock!.isCancelled && type !== 'renew'",
      replacement: "range.lock!.isCancelled && type === 'accept'",
    },
    killer: { kind: 'simulation', expected: /AFTER-CANCEL/ },
  },
  {
    id: 'U16',
    name: 'an id is free as soon as its job was delivered once',
    item: 'UNIQUE-ID',
    edit: {
      file: 'src/core/queues/queue-progress.ts',
      text: '!hasEnded(loaded, offset)',
      replacement: 'offset >= loaded.endOffset && !hasEnded(loaded, offset)',
    },
    killer: { kind: 'simulation', expected: /UNIQUE-ID/ },
  },
  {
    id: 'U17',
    name: 'the retry of a send does not find its own job',
    item: 'UNIQUE-ID',
    edit: {
      file: 'src/core/keys/index-batches.ts',
      text: 'if (sendId !== null) tail.add',
      replacement: 'if (sendId?.length === 0) tail.add',
    },
    killer: {
      kind: 'tests',
      files: ['test/client/jobs/ids.test.ts'],
      expected: /response is lost/,
      reason: 'a fault that loses a response seldom lets the job end before the retry',
    },
  },
  {
    id: 'U18',
    name: 'a worker drops a cancellation that arrives before its job',
    item: 'AFTER-CANCEL',
    edit: {
      file: 'src/client/queues/share-fetcher.ts',
      text: '    else this.#earlyCancellations.add(jobs)\n',
      replacement: '',
    },
    killer: { kind: 'simulation', expected: /AFTER-CANCEL/ },
  },
]
