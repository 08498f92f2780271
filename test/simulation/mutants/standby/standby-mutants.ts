// Points that promise too much, and recoveries that do not return to them.
import type { Mutant } from '../mutant.ts'

export const STANDBY_MUTANTS: readonly Mutant[] = [
  {
    id: 'SB1',
    name: 'a standby compacts beyond its point',
    item: 'PREFIX',
    edit: {
      file: 'src/core/replication/deletion-limits.ts',
      text: 'Math.min(highWatermark, point.lastStableOffset)',
      replacement: 'highWatermark',
    },
    killer: { kind: 'simulation', expected: /PREFIX|POINT/ },
  },
  {
    id: 'SB2',
    name: 'a recovery commits the open transactions',
    item: 'PREFIX',
    edit: {
      file: 'src/server/recovery/rewind-logs.ts',
      text: 'commit: false',
      replacement: 'commit: true',
    },
    killer: { kind: 'simulation', expected: /PREFIX/ },
  },
  {
    id: 'SB3',
    name: 'a standby counts the age of its point from when it stored it',
    item: 'POINT',
    edit: {
      file: 'src/broker/standby/point-keeper.ts',
      text: 'this.#pointAtMs = requested.monotonicMs + delayMs',
      replacement: 'this.#pointAtMs = clock.monotonicMs()',
    },
    killer: { kind: 'simulation', expected: /POINT: .* before the reported point/ },
  },
  {
    id: 'SB4',
    name: 'a standby stores its point before its logs are fsynced',
    item: 'POINT',
    edit: {
      file: 'src/core/replication/log-position.ts',
      text: "log.flushedOffset < endOffset ? 'unflushed' : 'reached'",
      replacement: "'reached'",
    },
    killer: { kind: 'simulation', expected: /POINT/ },
  },
  {
    id: 'SB5',
    name: 'a standby deletes the records that its point needs',
    item: 'POINT',
    edit: {
      file: 'src/broker/common/point-guard.ts',
      text: '    return known ?? (',
      replacement: '    if (known) return { ...known, startOffset: Number.POSITIVE_INFINITY }\n    return (',
    },
    killer: { kind: 'simulation', expected: /POINT|SKIPPED/ },
  },
  {
    id: 'SB6',
    name: 'a recovery keeps the records beyond the point',
    item: 'WHOLE, PROGRESS-AHEAD',
    edit: {
      file: 'src/server/recovery/rewind-logs.ts',
      text: 'await truncateToPoint(stopped, log, point)',
      replacement: '',
    },
    killer: { kind: 'simulation', expected: /WHOLE|PROGRESS-AHEAD|EXACTLY-ONCE/ },
  },
  {
    id: 'SB7',
    name: 'a recovery leaves transactions open',
    item: 'WHOLE',
    edit: {
      file: 'src/server/recovery/rewind-logs.ts',
      text: 'await abortOpenTransactions(stopped, log, image.recovery!.leaderEpoch)',
      replacement: '',
    },
    killer: { kind: 'simulation', expected: /WHOLE/ },
  },
  {
    id: 'SB8',
    name: 'a log that starts later than that of its leader counts as a whole copy',
    item: 'WHOLE-COPY',
    edit: {
      file: 'src/core/replication/deletion-limits.ts',
      text: 'return !follower.isInMaximalIsr && !(leader.isBelowMinIsr && follower.mayBeInElr)',
      replacement: 'return false',
    },
    killer: { kind: 'simulation', expected: /WHOLE-COPY|SBY-15|FRESH-POINT: .*had records deleted/ },
  },
]
