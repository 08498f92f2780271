// Faults of a cluster while a link or a disk fails that it can do without. None of them is in the catalogue.
import type { Mutant } from './mutant.ts'

export const GRAY_MUTANTS: readonly Mutant[] = [
  {
    id: 'G1',
    name: 'a follower that is gone has as much time as a slow one',
    item: 'GRAY',
    edit: {
      file: 'src/core/replication/isr.ts',
      text: 'return silentMs > this.#followerHealth.silenceUntilDownMs',
      replacement: 'return silentMs > Math.max(this.#lagTimeMaxMs, this.#followerHealth.silenceUntilDownMs)',
    },
    killer: { kind: 'simulation', expected: /GRAY\b.*one link/ },
  },
  {
    id: 'G2',
    name: 'a leader that has lost its links goes on to lead',
    item: 'GRAY',
    edit: {
      file: 'src/core/metadata/decisions/decide-hand-over.ts',
      text: 'if (lost.length === 0) return null',
      replacement: 'if (lost.length >= 0) return null',
    },
    killer: { kind: 'simulation', expected: /GRAY\b.*all links/ },
  },
  {
    id: 'G3',
    name: 'a leader whose disk is full goes on to lead',
    item: 'GRAY',
    edit: {
      file: 'src/core/metadata/decisions/decide-hand-over.ts',
      text: 'const isFull = health.isDiskFull(leader)',
      replacement: 'const isFull = health.isDiskFull(leader) && health.allHealthy',
    },
    killer: { kind: 'simulation', expected: /GRAY\b.*full leader/ },
  },
  {
    id: 'G4',
    name: 'a follower whose disk is full has as much time as a slow one',
    item: 'GRAY',
    edit: {
      file: 'src/core/replication/isr.ts',
      text: "if (this.#followerHealth.isDiskFull(replicaId)) return 'and its disk takes no records'",
      replacement: '',
    },
    killer: { kind: 'simulation', expected: /GRAY\b.*full follower/ },
  },
  {
    id: 'G5',
    name: 'leaderships go to replicas that reach no more others than the leader does',
    item: 'GRAY',
    edit: {
      file: 'src/core/metadata/decisions/decide-hand-over.ts',
      text: 'Number(leaderCounts) >= minIsr',
      replacement: 'Number(leaderCounts) >= 1',
    },
    killer: {
      kind: 'tests',
      files: ['test/core/metadata/decisions/decide-hand-over.test.ts'],
      expected: /each leader stays/,
      reason:
        'the simulation cuts only what a partition can do without, so that there is always a better leader',
    },
  },
  {
    id: 'G6',
    name: 'a cut-off leader serves on without its lease',
    item: 'STALE-LEADER',
    edit: {
      file: 'src/broker/partition/partition.ts',
      text: 'return this.#role !== null && this.#context.lease.hasExpired(this)',
      replacement: 'return false',
    },
    killer: { kind: 'simulation', expected: /STALE-LEADER/ },
  },
  {
    id: 'G7',
    name: 'a cut-off broker never sends clients elsewhere for metadata',
    item: 'SINGLE-CONNECTION',
    edit: {
      file: 'src/broker/requests/cluster-metadata.ts',
      text: 'if (!turn.refuses) return',
      replacement: 'if (turn.endMs > 0) return',
    },
    killer: { kind: 'simulation', expected: /SINGLE-CONNECTION/ },
  },
]

/** Only the seeds with a half-broken node can detect these. */
export const HALF_BROKEN_MUTANTS: readonly Mutant[] = [
  {
    id: 'G8',
    name: 'a stalled disk is not compared with those of its peers',
    item: 'CALM',
    edit: {
      file: 'src/core/replication/disk-judge.ts',
      text: 'factor * longestMs <= this.#waitedMs',
      replacement: 'factor * longestMs >= 0',
    },
    killer: { kind: 'simulation', expected: /CALM/ },
  },
  {
    id: 'G9',
    name: 'a sidelined follower stays in the ISR',
    item: 'PROGRESS',
    edit: {
      file: 'src/core/replication/isr.ts',
      text: 'const leaving = [...late, ...sidelined]',
      replacement: 'const leaving = late',
    },
    killer: { kind: 'simulation', expected: /PROGRESS/ },
  },
  {
    id: 'G10',
    name: 'a stalled broker keeps its clients waiting',
    item: 'PROGRESS',
    edit: {
      file: 'src/broker/requests/cluster-metadata.ts',
      text: 'this.#dutiesMin < before)',
      replacement: 'this.#dutiesMin > before)',
    },
    killer: { kind: 'simulation', expected: /PROGRESS/ },
  },
  {
    id: 'G11',
    name: 'a pause of the controller counts as the silence of its brokers',
    item: 'CALM',
    edit: {
      file: 'src/base/clock.ts',
      text: 'this.#countedMs += Math.min(passedMs, COUNTED_PER_TICK_MAX_MS)',
      replacement: 'this.#countedMs += passedMs',
    },
    killer: { kind: 'simulation', expected: /CALM/ },
  },
]
