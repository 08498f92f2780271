// Lets the brokers use their write-ahead journals, as soon as no node runs a release that would ignore one (ADR 40).
import { JOURNAL_METADATA_VERSION } from '../../../model/metadata-format-changes.ts'
import type { MetadataRecord } from '../metadata-records.ts'
import type { DecisionContext } from './decision.ts'

export function enableJournalRecords({ image, nodesBelowVersion }: DecisionContext): MetadataRecord[] {
  if (image.metadataVersion >= JOURNAL_METADATA_VERSION) return []
  return nodesBelowVersion(JOURNAL_METADATA_VERSION).length === 0 ? [{ type: 'journal-enabled' }] : []
}
