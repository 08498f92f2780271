// Explains why a secret, a certificate or a config file cannot be read.

import { constants } from 'node:fs'
import { resolve } from 'node:path'
import { shellQuote } from '../../base/printable.ts'
import { currentRunner, type Runner } from '../../io/platform/node/node-process.ts'
import { fileErrorCodeOf } from '../../io/storage/files/file-system.ts'
import { describeOwner, describeUser, nearestVisible } from './file-access.ts'

export const DIRECTORY_FOR_FILE =
  'it is a directory, so give the path of a file. Docker creates a directory if the source of a bind mount does not exist'

/**
 * The words that follow the file's name in an error, without a full stop. They name only paths that exist, because users sometimes
 * give a secret in place of its path.
 */
export function cannotBeRead(path: string, error: unknown, runner = currentRunner()): string {
  const code = fileErrorCodeOf(error)
  if (code === undefined) return `cannot be read: ${(error as Error).message}`
  return `cannot be read (${code}); ${advice(code, path, runner)}`
}

function advice(code: string, path: string, runner: Runner): string {
  if (code === 'EISDIR') return DIRECTORY_FOR_FILE
  if (code === 'ENOENT' || code === 'ENOTDIR')
    return `check the path, because no such file exists${runner.place === 'host' ? '' : ' in this container'}`
  const found = code === 'EACCES' || code === 'EPERM' ? nearestVisible(path) : null
  if (found === null) return 'check the path and its file system'
  const named = `${found.path}${describeOwner(found.stats, runner)}`
  if (found.path !== resolve(path))
    return `${describeUser(runner)} may not enter ${named}. Allow that, or move the file to another directory`
  if (found.stats.isDirectory()) return DIRECTORY_FOR_FILE
  const cause = `${describeUser(runner)} may not read ${named}`
  const { ids, place } = runner
  if (ids === null) return `${cause}. Give this user the permission to read it`
  if (place === 'kubernetes')
    return `${cause}. Set fsGroup: ${ids.gid} in the pod's securityContext, and give the file the mode 0440`
  const quoted = shellQuote(found.path)
  const isOwner = found.stats.uid === ids.uid
  if (isOwner && (found.stats.mode & constants.S_IRUSR) !== 0)
    return `${cause}. The mode allows it, so check for a security policy such as SELinux`
  const remedy = isOwner ? `chmod u+r ${quoted}` : `sudo chown ${ids.uid} ${quoted}`
  const mount =
    place === 'container'
      ? '. If the file is mounted, change it on the host (with rootless Podman, through "podman unshare")'
      : ''
  return `${cause}. Run "${remedy}"${mount}`
}
