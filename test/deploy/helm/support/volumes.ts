// The directories that the kubelet mounts into a pod, with its owners and modes.
import {
  chmodSync,
  chownSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  renameSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs'
import { basename, join } from 'node:path'
import { type Manifest, one, secretText, type Volume } from './manifests.ts'

const CONFIG_MAP_MODE = 0o644
const SETGID_AND_GROUP_WRITE = 0o2775

/** A new ext4 volume: it belongs to root, and holds lost+found. Only fsGroup lets the pod write. */
export function formatVolume(directory: string, fsGroup: number): string {
  mkdirSync(join(directory, 'lost+found'), { mode: 0o700 })
  chownSync(directory, 0, fsGroup)
  chmodSync(directory, SETGID_AND_GROUP_WRITE)
  return directory
}

/** Writes or updates a Secret or ConfigMap volume. Each file is a link through `..data`, which an update replaces atomically. */
export function projectVolume(
  directory: string,
  volume: Volume,
  objects: readonly Manifest[],
  fsGroup: number,
): void {
  const { secret, configMap } = volume
  const files =
    secret?.items.map(
      ({ key, path }) => [path, secretText(objects, { name: secret.secretName, key })] as const,
    ) ?? Object.entries(one(objects, 'ConfigMap', configMap!.name).data)
  const version = mkdtempSync(join(directory, '..version'))
  for (const path of [directory, version]) chmodSync(path, 0o755)
  for (const [name, text] of files) {
    writeFileSync(join(version, name), text)
    chownSync(join(version, name), 0, fsGroup)
    chmodSync(join(version, name), secret?.defaultMode ?? CONFIG_MAP_MODE)
    if (!readdirSync(directory).includes(name)) symlinkSync(`..data/${name}`, join(directory, name))
  }
  symlinkSync(basename(version), join(directory, '..data_tmp'))
  renameSync(join(directory, '..data_tmp'), join(directory, '..data'))
}
