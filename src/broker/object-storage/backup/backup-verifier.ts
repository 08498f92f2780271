// Verifies a backup in steps. The client keeps the cursor, so a verification survives the broker that began it.
import { forEachConcurrently } from '../../../base/async/for-each-concurrently.ts'
import { VltavaError } from '../../../model/errors.ts'
import type { Offset } from '../../../model/ids.ts'
import type { BackupManifest } from '../../../model/tiering/backup-state.ts'
import type { RequestOf } from '../../../protocol/api.ts'
import {
  VERIFY_STEP_OBJECTS_MAX,
  type VerifyCursor,
  type VerifyStep,
  type verifyBackup,
} from '../../../protocol/tiering/backup-apis.ts'
import { BackupCatalog } from '../../../remote/backups/backup-catalog.ts'
import type { BackupContents } from '../../../remote/backups/backup-format.ts'
import { loadManifest, type ReadContext } from '../../../remote/log/object-loads.ts'
import { PartitionObjects } from '../../../remote/log/partition-objects.ts'
import { verifyObject } from '../../../remote/log/range-files.ts'
import type { ObjectStore } from '../../../remote/store/object-store.ts'
import { type ManifestEntry, type ManifestReference, rootOf } from '../../../tiering/manifest.ts'
import { partitionDirectory } from '../../../tiering/object-names.ts'
import { type BackupContext, problemText, readyStore } from './backup-context.ts'

/** Keeps the reports of progress a few seconds apart. */
const STEP_BYTES = 256 * 1024 * 1024
/** Each has one chunk in memory. */
const CONCURRENT_OBJECTS = 4

type Request = RequestOf<typeof verifyBackup>

interface OpenBackup {
  readonly token: string
  readonly store: ObjectStore
  readonly manifest: BackupManifest
  readonly contents: BackupContents
}

/** A data object, or the damage of a manifest that hides some. */
interface Leaf {
  readonly found: ManifestEntry | VltavaError
  readonly endOffset: Offset
}

interface PlacedLeaf extends Leaf {
  readonly source: ReadContext
  readonly partitionCount: number
}

export class BackupVerifier {
  readonly #context: BackupContext
  /** Saves the steps of one verification from reading the contents again. */
  #lastOpened: OpenBackup | null = null

  constructor(context: BackupContext) {
    this.#context = context
  }

  async step(request: Request): Promise<VerifyStep> {
    const backup = await this.#open(request)
    const { manifest, store, contents } = backup
    const leaves: PlacedLeaf[] = []
    const totals = { objectCount: 0, sizeBytes: 0 }
    let next: VerifyCursor | null = null
    for await (const leaf of this.#leavesFrom(backup, request.cursor)) {
      if (!(leaf.found instanceof VltavaError)) {
        totals.objectCount++
        totals.sizeBytes += leaf.found.sizeBytes
      }
      if (leaves.push(leaf) < VERIFY_STEP_OBJECTS_MAX && totals.sizeBytes < STEP_BYTES) continue
      next = { partitionCount: leaf.partitionCount, offset: leaf.endOffset }
      break
    }
    const problems: VerifyStep['problems'][number][] = []
    await forEachConcurrently(leaves, CONCURRENT_OBJECTS, async ({ found, source, partitionCount }) => {
      const damage = found instanceof VltavaError ? found : await verifyObject(source, found).catch(asDamage)
      if (!damage) return
      const { topicId, partition } = contents.partitions[partitionCount]!
      problems.push({
        topic: contents.image.topics.get(topicId)!.name,
        partition,
        problem: problemText(damage.message),
      })
    })
    // The objects of a backup that was deleted meanwhile are not lost.
    if (problems.length > 0) await this.#catalog(store).find(manifest)
    this.#lastOpened = next === null ? null : backup
    return { manifest, next, ...totals, problems }
  }

  async #open({ token, url, backupId }: Request): Promise<OpenBackup> {
    const last = this.#lastOpened
    if (last?.token === token && last.manifest.backupId === backupId) return last
    const store = url === null ? await readyStore(this.#context) : this.#context.stores.open(url)
    const catalog = this.#catalog(store)
    const manifest = await (url === null ? this.#findOwn(catalog, backupId) : catalog.find({ backupId }))
    return { token, store, manifest, contents: await catalog.readContents(manifest) }
  }

  /** The metadata says which backups must exist. A listing would pass over one whose manifest is lost. */
  async #findOwn(catalog: BackupCatalog, backupId: string | null): Promise<BackupManifest> {
    const backups = [...(await this.#context.freshImage()).backups.values()]
    const backup = backups.findLast(
      (each) => each.status === 'complete' && (backupId ?? each.backupId) === each.backupId,
    )
    if (!backup?.manifest)
      throw new VltavaError(
        'BACKUP_NOT_FOUND',
        `This cluster has no complete backup${backupId === null ? '' : ` ${backupId}`}. \`vltava backup list\` shows its backups.`,
      )
    return await catalog.readManifest(backup.manifest).catch((error: unknown) => {
      if (!(error instanceof VltavaError) || error.code !== 'BACKUP_NOT_FOUND') throw error
      throw new VltavaError('REMOTE_OBJECT_DAMAGED', error.message)
    })
  }

  async *#leavesFrom(
    { store, manifest, contents }: OpenBackup,
    cursor: VerifyCursor,
  ): AsyncGenerator<PlacedLeaf> {
    for (
      let { partitionCount, offset } = cursor;
      partitionCount < contents.partitions.length;
      partitionCount++, offset = 0
    ) {
      const { topicId, partition, range } = contents.partitions[partitionCount]!
      const root = rootOf(range)
      if (root === null || offset >= range.endOffset) continue
      const directory = partitionDirectory(manifest.clusterId, topicId, partition)
      const source = {
        objects: new PartitionObjects({ store, directory }),
        cpu: this.#context.environment.cpu,
      }
      for await (const leaf of leavesOf(source, root, offset)) yield { ...leaf, source, partitionCount }
    }
  }

  #catalog(store: ObjectStore): BackupCatalog {
    return new BackupCatalog(store, this.#context.environment.cpu)
  }
}

async function* leavesOf(
  source: ReadContext,
  reference: ManifestReference,
  fromOffset: Offset,
): AsyncGenerator<Leaf> {
  const loaded = await loadManifest(source, reference).catch(asDamage)
  if (loaded instanceof VltavaError) {
    yield { found: loaded, endOffset: reference.endOffset }
    return
  }
  for (const entry of loaded.entries.filter(({ endOffset }) => endOffset > fromOffset)) {
    if (entry.level > 0) yield* leavesOf(source, entry, fromOffset)
    else yield { found: entry, endOffset: entry.endOffset }
  }
}

/** Rethrows other errors: a store that is down says nothing about the backup. */
function asDamage(error: unknown): VltavaError {
  if (error instanceof VltavaError && error.code === 'REMOTE_OBJECT_DAMAGED') return error
  throw error
}
