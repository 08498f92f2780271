// Checks that pass too early, and remedies that destroy records. Only the seeds with an operator can detect them.
import type { Mutant } from '../mutant.ts'

export const OPERATIONS_MUTANTS: readonly Mutant[] = [
  {
    id: 'H1',
    name: 'a controller without its vote passes the in-sync probe',
    item: 'ONE-NODE',
    edit: {
      file: 'src/server/health.ts',
      text: "if (vote.state === 'pending') return vote.reason",
      replacement: '',
    },
    killer: { kind: 'simulation', expected: /ONE-NODE/ },
  },
  {
    id: 'H2',
    name: 'the health check overlooks topics with too few replicas',
    item: 'ONE-NODE',
    edit: {
      file: 'src/server/problems/replica-problems.ts',
      text: 'if (actual < expected) {',
      replacement: 'if (actual < 0) {',
    },
    killer: { kind: 'simulation', expected: /ONE-NODE/ },
  },
  {
    id: 'H3',
    name: 'the health check overlooks a missing voter',
    item: 'ONE-NODE',
    edit: {
      file: 'src/client/admin/health/assess-quorum.ts',
      text: 'voters.length >= FAULT_TOLERANT_COUNT) return missing',
      replacement: 'voters.length >= FAULT_TOLERANT_COUNT) return []',
    },
    killer: { kind: 'simulation', expected: /ONE-NODE/ },
  },
  {
    id: 'H30',
    name: 'a node forgets that a recovered cluster has refused it',
    item: 'ONE-CLUSTER',
    edit: {
      file: 'src/server/node-history.ts',
      text: 'if (stored === null) return',
      replacement: 'if (stored === null || stored.reason) return',
    },
    killer: { kind: 'simulation', expected: /ONE-CLUSTER/ },
  },
  {
    id: 'H4',
    name: 'an unclean election takes the first replica',
    item: 'REMEDY',
    edit: {
      file: 'src/core/metadata/decisions/decide-elections.ts',
      text: 'mostRecentLog(logs.filter(isReported), target.partition) ?? candidates[0]!',
      replacement: 'candidates[0]!',
    },
    killer: { kind: 'simulation', expected: /REMEDY: .* (?:was acknowledged as|reads end before)/ },
  },
  {
    id: 'H5',
    name: 'local retention does not confirm that the objects exist',
    item: 'REMEDY',
    edit: {
      file: 'src/broker/object-storage/tiering/tiering-manager.ts',
      text: 'await copyGuard.deletableBelow(partition.log, expiredBelow)',
      replacement: 'expiredBelow',
    },
    killer: { kind: 'simulation', expected: /REMEDY/ },
  },
  {
    id: 'H6',
    name: 'the health check overlooks lost history',
    item: 'REMEDY',
    edit: {
      file: 'src/broker/object-storage/store-problems.ts',
      text: 'if (lost.length === 0) return',
      replacement: 'if (lost.length >= 0) return',
    },
    killer: { kind: 'simulation', expected: /REMEDY/ },
  },
  {
    id: 'H20',
    name: 'a follower truncates committed records without a decision',
    item: 'KEPT',
    edit: {
      file: 'src/core/replication/partition-follower.ts',
      text: 'if (this.#isProtected(offset))',
      replacement: 'if (false)',
    },
    killer: { kind: 'simulation', expected: /KEPT/ },
  },
]
