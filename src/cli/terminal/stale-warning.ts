import type { NodeId } from '../../model/ids.ts'
import { RECOVERY_LAST_RESORT } from '../../model/recovery.ts'
import { STALE_METADATA_CAUSE, STALE_METADATA_EFFECT } from '../../model/stale-metadata.ts'
import { printToStderr, type Terminal } from './terminal.ts'

export function warnOfStaleMetadata(terminal: Terminal, missingBrokers: readonly NodeId[]): void {
  const ids = missingBrokers.toSorted((a, b) => a - b).join(', ')
  const missing = ids === '' ? '' : `Brokers that are fenced or do not answer: ${ids}. `
  printToStderr(terminal, `Warning: the metadata is stale. ${STALE_METADATA_CAUSE}`)
  printToStderr(terminal, STALE_METADATA_EFFECT)
  printToStderr(
    terminal,
    `${missing}A majority of the controllers must run and reach each other. ${RECOVERY_LAST_RESORT}`,
  )
}
