// Finds out which user runs this process, and whether it runs on a host, in a container or in Kubernetes. Error messages about file
// permissions suggest a different remedy for each.
import { existsSync } from 'node:fs'
import { userInfo } from 'node:os'

export interface Runner {
  /** Null if the user has no entry in /etc/passwd, as is common in containers. */
  readonly name: string | null
  /** Null on Windows. */
  readonly ids: { readonly uid: number; readonly gid: number } | null
  readonly place: 'kubernetes' | 'container' | 'host'
}

export function currentRunner(): Runner {
  const [uid, gid] = [process.geteuid?.(), process.getegid?.()]
  // Podman sets the variable `container`, and does not always create /run/.containerenv.
  const isContainer =
    process.env['container'] !== undefined || existsSync('/.dockerenv') || existsSync('/run/.containerenv')
  return {
    name: userName(),
    ids: uid === undefined || gid === undefined ? null : { uid, gid },
    place: process.env['KUBERNETES_SERVICE_HOST'] ? 'kubernetes' : isContainer ? 'container' : 'host',
  }
}

function userName(): string | null {
  try {
    return userInfo().username
  } catch {
    return null
  }
}
