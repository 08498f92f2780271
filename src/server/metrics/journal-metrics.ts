import type { JournalStats } from '../../io/storage/journal/journal.ts'
import { brokerCounter, brokerGauge } from './broker-metrics.ts'
import type { MetricDefinition } from './metric-row.ts'

function gauge(name: string, help: string, field: keyof JournalStats): MetricDefinition {
  return brokerGauge(`vltava_journal_${name}`, help, (broker) => Number(broker.directory.journalStats[field]))
}

function counter(name: string, help: string, field: keyof JournalStats): MetricDefinition {
  return brokerCounter(`vltava_journal_${name}_total`, help, (broker) =>
    Number(broker.directory.journalStats[field]),
  )
}

export const JOURNAL_METRICS: readonly MetricDefinition[] = [
  gauge('active', '1 while small appends use the journal; 0 if it is off or lacks disk space.', 'isActive'),
  gauge('size_bytes', 'The capacity of the journal.', 'sizeBytes'),
  gauge('used_bytes', 'The part of the journal that no checkpoint has freed yet.', 'usedBytes'),
  counter('writes', 'Writes to the journal, each shared by the small appends of one round.', 'rounds'),
  counter('written_bytes', 'Bytes written to the journal.', 'writtenBytes'),
  counter('syncs', 'Fsyncs of the journal.', 'syncs'),
  counter('checkpoints', 'Checkpoints that have freed journal space.', 'checkpoints'),
  counter(
    'overflow_appends',
    'Small appends that went to their segments, mostly because the journal or its memory was full.',
    'overflowAppends',
  ),
]
