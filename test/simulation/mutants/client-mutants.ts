// Faults that readers and strangers would notice: wrong records, or wrong receivers.
import type { Mutant } from './mutant.ts'

export const CLIENT_MUTANTS: readonly Mutant[] = [
  {
    id: 'M15',
    name: 'consumers get records that are not committed',
    item: 'REP-35',
    edit: {
      file: 'src/broker/partition/replica-read.ts',
      text: 'const { log, bounds, truncations } = replica',
      replacement:
        'const { log, truncations } = replica; const bounds = replicaBounds(log, log.logEndOffset)',
    },
    killer: { kind: 'simulation', expected: /REP-35\b|CHK-/ },
  },
  {
    id: 'M15b',
    name: 'a follower serves consumers up to the end of its log',
    item: 'REP-34, REP-35',
    edit: {
      file: 'src/broker/partition/replica-read.ts',
      text: 'return Math.min(stateMachine.highWatermark, stateMachine.logEndOffset, this.log.logEndOffset)',
      replacement: 'return stateMachine.logEndOffset',
    },
    killer: { kind: 'simulation', expected: /REP-35\b|CHK-/ },
  },
  {
    id: 'M16',
    name: 'an offset between the high watermark and the log end is out of range',
    item: 'REP-33',
    edit: {
      file: 'src/core/replication/log-position.ts',
      text: "return offset > log.highWatermark ? 'OFFSET_NOT_AVAILABLE' : null",
      replacement: "return offset > log.highWatermark ? 'OFFSET_OUT_OF_RANGE' : null",
    },
    killer: { kind: 'simulation', expected: /REP-33\b|CHK-/ },
  },
  {
    id: 'M35',
    name: 'a consumer skips every thousandth record',
    item: 'CHK-6, CHK-8',
    edit: {
      file: 'src/client/consumer/consumer-batch.ts',
      text: 'while (cursor.offset < this.#slice.firstOffset)',
      replacement: 'while (cursor.offset < this.#slice.firstOffset || cursor.offset % 1_000 === 999)',
    },
    killer: { kind: 'simulation', expected: /CHK-|LIVENESS/ },
  },
  {
    id: 'M37',
    name: 'a client may speak as a broker without a proof',
    item: 'SEC-30, SEC-31',
    edit: {
      file: 'src/io/net/router.ts',
      text: "return connection.handshakeStage === 'peer' && connection.identity !== null",
      replacement: "return connection.handshakeStage !== 'new'",
    },
    killer: {
      kind: 'tests',
      files: ['test/io/net/router.test.ts'],
      expected: /SEC-30/,
      reason: 'all simulated clients are honest',
    },
  },
  {
    id: 'M38',
    name: 'pages of any origin may connect',
    item: 'SEC-05',
    edit: {
      file: 'src/io/net/node/ws-listener.ts',
      text: 'if (!isAllowedOrigin(origin, host, allowedOrigins)) {',
      replacement: 'if (!isAllowedOrigin(origin, host, allowedOrigins) && host === "") {',
    },
    killer: {
      kind: 'tests',
      files: ['test/io/net/node/ws-listener.test.ts'],
      expected: /SEC-05/,
      reason: 'there is no browser in a simulation',
    },
  },
]
