import type { FileSystem } from '../../../../src/io/storage/files/file-system.ts'
import { verifyLog } from '../../../../src/io/storage/inspect/log-verifier.ts'
import { VerificationIssueList } from '../../../../src/io/storage/inspect/verification-issues.ts'
import { cpu, LOG_PATH } from '../fixtures.ts'

/** What `vltava log verify` reports about one closed log. */
export async function findingsOf(fileSystem: FileSystem, directory = LOG_PATH): Promise<string[]> {
  const findings = new VerificationIssueList()
  const { signal } = new AbortController()
  await verifyLog(
    { fileSystem, cpu, findings, signal, isDirectoryInUse: false, onBatch() {} },
    { directory, recoveryPoint: 0, highWatermark: null, journalEndOffset: 0 },
  )
  return findings.storedIssues.map(({ severity, what }) => `${severity}: ${what}`)
}
