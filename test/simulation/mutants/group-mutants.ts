// Faults in consumer groups.
import type { Mutant } from './mutant.ts'

export const GROUP_MUTANTS: readonly Mutant[] = [
  {
    id: 'M36',
    name: 'the position of the last record is committed instead of the next',
    item: 'TXN-12',
    edit: {
      file: 'src/client/groups/owned-partition.ts',
      text: 'this.commitTarget = processedPosition',
      replacement:
        'this.commitTarget = { ...processedPosition, offset: Math.max(this.committed?.offset ?? 0, processedPosition.offset - 1) }',
    },
    killer: { kind: 'simulation', expected: /TXN-12/ },
  },
  {
    id: 'W1',
    name: 'records are committed when they are handed out, before they are processed',
    item: 'TXN-12',
    edit: {
      file: 'src/client/groups/owned-partition.ts',
      text: 'this.#pendingOffsets[0] ?? this.state.position',
      replacement: 'this.state.position',
    },
    killer: { kind: 'simulation', expected: /AT-LEAST-ONCE/ },
  },
  {
    id: 'W2',
    name: 'the coordinator answers before its records are replicated',
    item: 'TXN-15',
    edit: {
      file: 'src/broker/coordinator-runtime/shard-writer.ts',
      text: 'lastWrite?.stored.promise ?? Promise.resolve()',
      replacement: 'Promise.resolve(lastWrite).then(() => {})',
    },
    killer: { kind: 'simulation', expected: /TXN-15|ONE-OWNER/ },
  },
  {
    id: 'W3',
    name: 'a removed member may still commit',
    item: 'TXN-15',
    edit: {
      file: 'src/core/groups/group.ts',
      text: 'const mayCommit = this.#mayCommitPredicate(request, ctx)',
      replacement:
        'const mayCommit = request.member === null ? this.#mayCommitPredicate(request, ctx) : () => true',
    },
    killer: { kind: 'simulation', expected: /ONE-OWNER/ },
  },
  {
    id: 'W4',
    name: 'a new coordinator loads the first of several records with one key',
    item: 'TXN-15',
    edit: {
      file: 'src/broker/coordinator-runtime/shard-loader.ts',
      text: 'this.#latestByKeyHash.set(slot, {',
      replacement: 'if (waiting === undefined) this.#latestByKeyHash.set(slot, {',
    },
    killer: { kind: 'simulation', expected: /TXN-15/ },
  },
  {
    id: 'W5',
    name: 'a seek from a concurrent handler drops the unfinished records before its target',
    item: 'TXN-12',
    edit: {
      file: 'src/client/groups/assignment.ts',
      text: "if (!this.#isConcurrent || owned.phase === 'assigning') {",
      replacement: "if (owned.phase !== 'released') {",
    },
    killer: { kind: 'simulation', expected: /AT-LEAST-ONCE/ },
  },
]
