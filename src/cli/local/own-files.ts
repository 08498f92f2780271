// A local cluster may share its directory with other files, as with `--data-dir .`, and must not overwrite or delete them.
import { readdirSync, rmSync } from 'node:fs'
import { dirname } from 'node:path'
import { UsageError } from '../terminal/terminal.ts'
import { localCaFileOf } from '../terminal/tls-options.ts'
import { clusterFilePath } from './cluster-file.ts'
import type { LocalCluster } from './local-cluster.ts'
import { authEnabledMarkerPath, secretFilePath } from './local-lock.ts'
import { hasLocalTls } from './local-tls.ts'

const tlsDirectory = (dataDir: string): string => dirname(localCaFileOf(dataDir))

/** A new cluster would write its certificates into an existing tls/ directory, so that is a usage error. */
export function rejectUnrelatedTlsDirectory(dataDir: string): void {
  if (!hasLocalTls(dataDir)) return
  throw new UsageError(`--data-dir: ${tlsDirectory(dataDir)} belongs to no cluster; name another directory`)
}

/** Deletes the files of a stopped cluster. Returns whether its directory was then empty and was deleted too. */
export function deleteClusterFiles({ dataDir, nodes }: LocalCluster): boolean {
  const own = [
    ...nodes.flatMap((node) => [node.dataDir, node.logFile]),
    tlsDirectory(dataDir),
    authEnabledMarkerPath(dataDir),
    secretFilePath(dataDir),
    `${clusterFilePath(dataDir)}.tmp`,
    // Delete cluster.json last, so that an interrupted deletion can be retried.
    clusterFilePath(dataDir),
  ]
  for (const path of own) rmSync(path, { recursive: true, force: true })
  if (readdirSync(dataDir).length > 0) return false
  rmSync(dataDir, { recursive: true })
  return true
}
