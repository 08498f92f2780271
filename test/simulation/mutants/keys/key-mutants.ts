// Bugs in conditional appends and reads by key. Only the seeds with keys can detect them.
import type { Mutant } from '../mutant.ts'

export const KEY_MUTANTS: readonly Mutant[] = [
  {
    id: 'K1',
    name: 'a condition ignores the records that arrived during its lookup',
    item: 'KEY-01',
    edit: {
      file: 'src/broker/keys/append-item.ts',
      text: 'this.#keyHash && tail.latest(this.#keyHash, range)',
      replacement: 'null as KeyEntry | null',
    },
    killer: { kind: 'simulation', expected: /CONDITION: / },
  },
  {
    id: 'K2',
    name: 'an id is forgotten once its entry is in a run file',
    item: 'KEY-03',
    edit: {
      file: 'src/broker/keys/append-item.ts',
      text: 'this.#findOriginal(lookup, range)',
      replacement: 'this.#findOriginal(lookup, { ...range, startOffset: index.tail.startOffset })',
    },
    killer: { kind: 'simulation', expected: /ID-ONCE/ },
  },
  {
    id: 'K3',
    name: 'an error is definite although one attempt got no response',
    item: 'KEY-05',
    edit: {
      file: 'src/client/keys/key-dispatcher.ts',
      text: 'withDefinite(error, pending.unconfirmedAttempts === 0)',
      replacement: 'withDefinite(error, pending.unconfirmedAttempts <= 1)',
    },
    killer: { kind: 'simulation', expected: /DEFINITE/ },
  },
  {
    id: 'K4',
    name: 'a lookup counts an aborted record',
    item: 'KEY-08',
    edit: {
      file: 'src/broker/keys/key-lookup.ts',
      text: 'new AbortedBatches(aborted)',
      replacement: 'new AbortedBatches([])',
    },
    killer: { kind: 'simulation', expected: /SAME-AS-SCAN/ },
  },
  {
    id: 'K5',
    name: "a key's history lacks the oldest run file",
    item: 'KEY-09',
    edit: {
      file: 'src/io/storage/keys/key-index.ts',
      text: 'for (const run of this.#runs)',
      replacement: 'for (const run of this.#runs.slice(1))',
    },
    killer: { kind: 'simulation', expected: /SAME-AS-SCAN/ },
  },
  {
    id: 'K6',
    name: 'a linearizable get does not confirm the leadership',
    item: 'KEY-22',
    edit: {
      file: 'src/broker/keys/get-flow.ts',
      text: 'await leadership.confirm(leader)',
      replacement: 'void leadership',
    },
    killer: { kind: 'simulation', expected: /SAME-AS-SCAN/ },
  },
  {
    id: 'K7',
    name: 'a condition fails without a confirmation of the leadership',
    item: 'KEY-23',
    edit: {
      file: 'src/broker/keys/append-flow.ts',
      text: 'this.#failedConditions.length > 0',
      replacement: 'this.#failedConditions.length < 0',
    },
    killer: { kind: 'simulation', expected: /SAME-AS-SCAN/ },
  },
  {
    id: 'K8',
    name: "an erasure also removes the key's later records",
    item: 'HTTP-14',
    edit: {
      file: 'src/io/storage/partition-log/segment-rewrite.ts',
      text: 'keys.latestOffset(keySlice(record)) <= record.offset',
      replacement: '[-1, record.offset].includes(keys.latestOffset(keySlice(record)))',
    },
    killer: { kind: 'simulation', expected: /ERASURE|INV-1|SAME-AS-SCAN|CONDITION|ID-ONCE/ },
  },
  {
    id: 'K9',
    name: 'a read by key ignores erasures',
    item: 'HTTP-14',
    edit: {
      file: 'src/broker/key-filter/key-scanner.ts',
      text: '(erasures?.get(key) ?? 0)',
      replacement: '0',
    },
    killer: { kind: 'simulation', expected: /ERASURE/ },
  },
  {
    id: 'K10',
    name: 'an erasure leaves the last segment as it is',
    item: 'HTTP-14',
    edit: {
      file: 'src/io/storage/partition-log/log-compaction.ts',
      text: 'this.#groupForErasure(this.#segmentsInUse)',
      replacement: 'this.#groupForErasure(this.#segmentsInUse.slice(0, -1))',
    },
    killer: { kind: 'simulation', expected: /ERASURE/ },
  },
]
