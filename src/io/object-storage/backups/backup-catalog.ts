// The backups in one store, of any cluster, and the pins with which restores protect them:
//
//     <cluster id>/backups/<backup id>/{manifest,contents-*,checkpoint-*,deleting}
//     <cluster id>/pins/<backup id>/<restore id>
//
// A restore writes its pin and then looks for the deletion mark, the file `deleting`. A deletion writes the mark and then lists the pins.
// So at least one of them sees the other, without conditional writes.
import { forEachConcurrently } from '../../../base/async/concurrency.ts'
import type { ChecksumsAndCodecs } from '../../../base/cpu.ts'
import { VltavaError } from '../../../model/errors.ts'
import type { ClusterId } from '../../../model/ids.ts'
import type { BackupManifest } from '../../../model/object-storage/backup-state.ts'
import type { ObjectStore } from '../store/object-store.ts'
import {
  type BackupContents,
  type BackupFile,
  CONTENTS_FILE,
  decodeBackupFile,
  encodeBackupFile,
  MANIFEST_FILE,
} from './backup-format.ts'

export const MANIFEST_NAME = 'manifest'
export const DELETION_MARK_NAME = 'deleting'

const CLUSTER_ID_PATTERN = /^[\w-]{22}$/
const CONCURRENT_READS = 8
/** The content of a pin and of a deletion mark. It is not empty, because some stores take an empty object for a directory. */
const PLACEHOLDER = Uint8Array.of(0x0a)

export interface BackupRef {
  readonly clusterId: ClusterId
  readonly backupId: string
}

interface BackupSelector {
  /** Needed only to find the latest backup in a store with those of several clusters. */
  readonly clusterId?: ClusterId | null | undefined
  /** Default: the latest. */
  readonly backupId?: string | null | undefined
}

interface BackupListing {
  /** By cluster, oldest first. */
  readonly backups: readonly BackupManifest[]
  readonly unreadable: readonly (BackupRef & { readonly error: VltavaError })[]
}

export class BackupCatalog {
  readonly #store: ObjectStore
  readonly #cpu: ChecksumsAndCodecs

  constructor(store: ObjectStore, cpu: ChecksumsAndCodecs) {
    this.#store = store
    this.#cpu = cpu
  }

  /** The backups that have a manifest and are not being deleted. */
  async list(selector: BackupSelector = {}): Promise<BackupListing> {
    const wantedId = selector.backupId ?? null
    const refs: BackupRef[] = []
    for (const clusterId of selector.clusterId ? [selector.clusterId] : await this.#clusterIds()) {
      for (const [backupId, names] of await this.files(clusterId))
        if ((wantedId === null || wantedId === backupId) && isPublished(names))
          refs.push({ clusterId, backupId })
    }
    const backups: BackupManifest[] = []
    const unreadable: (BackupRef & { readonly error: VltavaError })[] = []
    await forEachConcurrently(refs, CONCURRENT_READS, async (ref) => {
      try {
        const manifest = await this.read(ref, MANIFEST_NAME, MANIFEST_FILE)
        if (manifest !== null) backups.push(manifest)
      } catch (error) {
        if (!(error instanceof VltavaError) || error.code === 'REMOTE_STORAGE_UNAVAILABLE') throw error
        unreadable.push({ ...ref, error })
      }
    })
    backups.sort((a, b) =>
      a.clusterId === b.clusterId ? a.metadataOffset - b.metadataOffset : a.clusterId < b.clusterId ? -1 : 1,
    )
    return { backups, unreadable }
  }

  /**
   * The latest backup that matches. It never falls back to an older backup in place of an unreadable one.
   * @throws VltavaError BACKUP_NOT_FOUND; INVALID_REQUEST if several clusters match; the error of an unreadable manifest
   */
  async find(selector: BackupSelector = {}): Promise<BackupManifest> {
    const { url } = this.#store
    const { backups, unreadable } = await this.list(selector)
    const clusterIds = new Set([...backups, ...unreadable].map(({ clusterId }) => clusterId))
    if (clusterIds.size > 1)
      throw new VltavaError(
        'INVALID_REQUEST',
        `${url} has backups of the clusters ${[...clusterIds].join(', ')}. Name a backup: \`vltava backup list --from ${url}\` shows them.`,
      )
    const latest = backups.at(-1)
    // A backup's id begins with its start time, so comparing ids tells which backup is newer.
    const newer = unreadable.find(({ backupId }) => backupId > (latest?.backupId ?? ''))
    if (newer !== undefined) throw newer.error
    if (latest !== undefined) return latest
    const which = `${selector.backupId ? ` ${selector.backupId}` : ''}${selector.clusterId ? ` of cluster ${selector.clusterId}` : ''}`
    throw new VltavaError(
      'BACKUP_NOT_FOUND',
      `${url} has no complete backup${which}. \`vltava backup list --from ${url}\` shows what it has.`,
    )
  }

  /** Also reads a backup that is being deleted, whose files stay while it is pinned. */
  async readManifest(ref: BackupRef): Promise<BackupManifest> {
    const manifest = await this.read(ref, MANIFEST_NAME, MANIFEST_FILE)
    if (manifest !== null) return manifest
    throw new VltavaError('BACKUP_NOT_FOUND', `${this.#store.url} has no ${fileKey(ref, MANIFEST_NAME)}.`)
  }

  /** @throws VltavaError REMOTE_OBJECT_DAMAGED */
  async readContents(manifest: BackupManifest): Promise<BackupContents> {
    const contents = await this.read(manifest, manifest.contents, CONTENTS_FILE)
    if (contents !== null) return contents
    throw new VltavaError(
      'REMOTE_OBJECT_DAMAGED',
      `The object ${fileKey(manifest, manifest.contents)} is missing.`,
    )
  }

  /**
   * Keeps the backup and its objects until `unpin`. Do not repeat it after it has succeeded.
   * @throws VltavaError BACKUP_NOT_FOUND if a deletion came first
   */
  async pin(manifest: BackupManifest, restoreId: string): Promise<void> {
    const store = this.#store
    await store.put(pinsPrefix(manifest) + restoreId, PLACEHOLDER)
    // Check the mark before the contents. A deletion removes its mark last, so one of the two checks notices it.
    const isMarked = (await store.head(fileKey(manifest, DELETION_MARK_NAME))) !== null
    if (!isMarked && (await store.head(fileKey(manifest, manifest.contents))) !== null) return
    await this.unpin(manifest, restoreId)
    throw new VltavaError(
      'BACKUP_NOT_FOUND',
      `Backup ${manifest.backupId} has been deleted. Choose another one.`,
    )
  }

  unpin(ref: BackupRef, restoreId: string): Promise<void> {
    return this.#store.delete(pinsPrefix(ref) + restoreId)
  }

  /** The ids of the restores that have pinned the backup. */
  pins(ref: BackupRef): Promise<string[]> {
    return namesBelow(this.#store, pinsPrefix(ref))
  }

  /**
   * Writes the deletion mark, which makes every later `pin` fail. Resolves to the ids of the restores that have already pinned the backup.
   * The backup may be deleted once there are none.
   */
  async markForDeletion(ref: BackupRef): Promise<string[]> {
    await this.#store.put(fileKey(ref, DELETION_MARK_NAME), PLACEHOLDER)
    return await this.pins(ref)
  }

  /** The names of the files of a cluster's backups, complete or not, by backup id. */
  async files(clusterId: ClusterId): Promise<Map<string, string[]>> {
    const namesByBackup = new Map<string, string[]>()
    for (const path of await namesBelow(this.#store, `${clusterId}/backups/`)) {
      const [backupId, name, ...deeper] = path.split('/')
      if (backupId && name && deeper.length === 0)
        namesByBackup.set(backupId, [...(namesByBackup.get(backupId) ?? []), name])
    }
    return namesByBackup
  }

  async read<T>(ref: BackupRef, name: string, file: BackupFile<T>): Promise<T | null> {
    const key = fileKey(ref, name)
    const bytes = await this.#store.get(key)
    return bytes === null ? null : decodeBackupFile(file, { key, bytes }, this.#cpu)
  }

  write<T>(ref: BackupRef, name: string, file: BackupFile<T>, value: T): Promise<void> {
    return this.#store.put(fileKey(ref, name), encodeBackupFile(file, value, this.#cpu))
  }

  delete(ref: BackupRef, name: string): Promise<void> {
    return this.#store.delete(fileKey(ref, name))
  }

  async #clusterIds(): Promise<ClusterId[]> {
    const directories = await namesBelow(this.#store, '', true)
    return directories.map((name) => name.slice(0, -1)).filter((name) => CLUSTER_ID_PATTERN.test(name))
  }
}

/** The sorted keys below the prefix, without it; with `shallow`, the directories one level down. */
export async function namesBelow(store: ObjectStore, prefix: string, shallow = false): Promise<string[]> {
  const names = new Set<string>()
  let token: string | null = null
  do {
    const page = await store.list(prefix, { token, shallow })
    for (const key of shallow ? page.directories : page.objects.map((object) => object.key))
      names.add(key.slice(prefix.length))
    token = page.nextToken
  } while (token !== null)
  return [...names].sort()
}

/** Whether a directory with these files is offered to restores. */
export function isPublished(names: readonly string[]): boolean {
  return names.includes(MANIFEST_NAME) && !names.includes(DELETION_MARK_NAME)
}

function fileKey({ clusterId, backupId }: BackupRef, name: string): string {
  return `${clusterId}/backups/${backupId}/${name}`
}

function pinsPrefix({ clusterId, backupId }: BackupRef): string {
  return `${clusterId}/pins/${backupId}/`
}
