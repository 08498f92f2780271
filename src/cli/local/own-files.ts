// Tells a local cluster's own files from others. The cluster may share its directory with unrelated files, as with `--data-dir .`, and must
// not overwrite or delete those.
import { lstatSync, readdirSync, readFileSync, rmSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { GIT_IGNORE_NAME, GIT_IGNORE_TEXT } from '../../io/storage/directory/git-ignore.ts'
import { retryWhileBusySync } from '../../io/storage/files/node-busy-files.ts'
import { clusterFilePath } from '../launch/cluster-json.ts'
import { stopFilePath } from '../launch/stop-file.ts'
import { UsageError } from '../terminal/terminal.ts'
import { localCaFileOf } from '../terminal/tls-options.ts'
import type { LocalCluster } from './local-cluster.ts'
import { authEnabledMarkerPath, secretFilePath } from './local-lock.ts'
import { hasLocalTls } from './local-tls.ts'

const tlsDirectory = (dataDir: string): string => dirname(localCaFileOf(dataDir))

/** A new cluster would write its certificates into an existing tls/ directory, so that is a usage error. */
export function rejectUnrelatedTlsDirectory(dataDir: string): void {
  if (!hasLocalTls(dataDir)) return
  throw new UsageError(`--data-dir: ${tlsDirectory(dataDir)} belongs to no cluster; name another directory`)
}

export interface DeletedFiles {
  /** The files and directories that existed. */
  readonly paths: readonly string[]
  /** Whether the cluster's directory was then empty, and was deleted too. */
  readonly isDirectoryDeleted: boolean
}

/** Deletes the files of a stopped cluster. */
export function deleteClusterFiles({ dataDir, nodes, gateway }: LocalCluster): DeletedFiles {
  const paths = [
    ...nodes.flatMap((node) => [node.dataDir, node.logFile, stopFilePath(node.dataDir)]),
    ...(gateway === null ? [] : [gateway.logFile, stopFilePath(gateway.dataDir)]),
    tlsDirectory(dataDir),
    authEnabledMarkerPath(dataDir),
    secretFilePath(dataDir),
    `${clusterFilePath(dataDir)}.tmp`,
    // Delete cluster.json last, so that an interrupted deletion can be retried.
    clusterFilePath(dataDir),
  ].filter((path) => lstatSync(path, { throwIfNoEntry: false }) !== undefined)
  for (const path of paths) removeTree(path)
  const isDirectoryDeleted = readdirSync(dataDir).every((name) => isOwnGitIgnore(dataDir, name))
  if (isDirectoryDeleted) removeTree(dataDir)
  return { paths, isDirectoryDeleted }
}

/**
 * Whether this is the .gitignore that the cluster wrote. It is deleted only with the whole directory, because a later cluster in an
 * existing directory would not write it again.
 */
function isOwnGitIgnore(dataDir: string, name: string): boolean {
  const path = join(dataDir, name)
  return (
    name === GIT_IGNORE_NAME && lstatSync(path).isFile() && readFileSync(path, 'utf8') === GIT_IGNORE_TEXT
  )
}

/** Retries, because on Windows a virus scanner may have a file open. In Node 20, `maxRetries` misses a busy directory. */
export function removeTree(path: string): void {
  retryWhileBusySync(() => rmSync(path, { recursive: true, force: true, maxRetries: 2 }))
}
