// systemd can give a service its own /tmp (`PrivateTmp`), which it erases whenever the service stops. An object store in such a directory
// would lose its data, so the directory store refuses it.
import { readFile } from 'node:fs/promises'

/**
 * Whether the absolute path is in the `PrivateTmp` of Vltava's systemd unit. That of another service, such as a CI runner, does not count,
 * because tests may keep a store there.
 */
export async function isInPrivateTmp(path: string, mountTable = '/proc/self/mountinfo'): Promise<boolean> {
  let innermost = { source: '', target: '' }
  for (const line of (await readFile(mountTable, 'utf8').catch(() => '')).split('\n')) {
    // Fields 4 and 5 of proc_pid_mountinfo(5). Of two mounts on one directory, the later hides the earlier.
    const [, , , source = '', target = ''] = line.replaceAll('\\040', '\0').split(' ')
    const directory = `${target.replaceAll('\0', ' ').replace(/\/$/, '')}/`
    if (target !== '' && `${path}/`.startsWith(directory) && target.length >= innermost.target.length)
      innermost = { source, target }
  }
  return /\/systemd-private-\w+-vltava/.test(innermost.source)
}
