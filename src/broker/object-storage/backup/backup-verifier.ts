// Verifies a backup by reading all of its objects, in steps of bounded size. The client keeps the cursor between the steps, so a
// verification survives the broker that began it. A partition's objects form a tree of manifests, whose leaves are the data objects.
//
// A cursor has the number of partitions that are done (`partitionCount`), and an offset in the next one. The `token` is a random id that
// all steps of one verification share. For a backup of this cluster, the outcome is recorded in the metadata.
import { forEachConcurrently } from '../../../base/async/concurrency.ts'
import { partitionDirectory } from '../../../core/object-storage/object-names.ts'
import type { RequestOf } from '../../../formats/protocol/api.ts'
import {
  VERIFY_STEP_OBJECTS_MAX,
  type VerifyCursor,
  type VerifyStep,
  type verifyBackup,
} from '../../../formats/protocol/backups.ts'
import { BackupCatalog } from '../../../io/object-storage/backups/backup-catalog.ts'
import type { BackupContents } from '../../../io/object-storage/backups/backup-format.ts'
import { PartitionObjects, type ReadContext } from '../../../io/object-storage/log/partition-objects.ts'
import {
  damageText,
  findObjectDamage,
  isDamage,
  type Leaf,
  leavesOf,
} from '../../../io/object-storage/log/range-check.ts'
import type { ObjectStore } from '../../../io/object-storage/store/object-store.ts'
import { VltavaError } from '../../../model/errors.ts'
import {
  type AffectedPartition,
  type BackupManifest,
  describeOmissions,
  omittedCoordinators,
  problemText,
  summarizeAffected,
  wasUnavailable,
} from '../../../model/object-storage/backup-state.ts'
import { describeRanges, type OffsetRange } from '../../../model/object-storage/offset-ranges.ts'
import { readyStore, type StoreContext } from '../common/store-context.ts'

/** The bytes that one step reads. The client sees progress after each step, which is every few seconds. */
const STEP_BYTES = 256 * 1024 * 1024
/** Each object that is being read has one chunk in memory. */
const CONCURRENT_OBJECTS = 4

type Request = RequestOf<typeof verifyBackup>

interface OpenBackup {
  readonly token: string
  readonly store: ObjectStore
  readonly manifest: BackupManifest
  readonly contents: BackupContents
}

interface PlacedLeaf extends OffsetRange {
  /** A data object; or the error of a damaged manifest, which hides its objects; or `omitted` for offsets that the backup never had. */
  readonly found: Leaf['found'] | 'omitted'
  readonly source: ReadContext
  /** The index of the leaf's partition in the backup's contents. */
  readonly partitionCount: number
}

interface Damage extends AffectedPartition {
  readonly error: VltavaError
}

export class BackupVerifier {
  readonly #context: StoreContext
  /** The backup of the last step, so that the next step of the same verification need not read its list of partitions again. */
  #lastOpened: OpenBackup | null = null

  constructor(context: StoreContext) {
    this.#context = context
  }

  /**
   * Checks the next objects from the cursor on, and returns their problems and the next cursor, which is null at the end. The cursor's
   * `intactSince` is the metadata offset at the first step, and is dropped once a step has found damage.
   */
  async step(request: Request): Promise<VerifyStep> {
    const { cursor } = request
    const backup = await this.#open(request)
    const { manifest, store, contents } = backup
    const isFirst = cursor.partitionCount === 0 && cursor.offset === 0
    const since = isFirst ? this.#context.image().metadataOffset : cursor.intactSince
    // The first step reports the partitions of `__transaction_state` that the backup lacks. Their transactions may be in it only in part.
    const problems = omittedCoordinators(isFirst ? manifest.omissions : undefined).map((each) => ({
      topic: each.topic,
      partition: each.partition,
      problem: describeOmissions({ partitions: [each], hasMore: false }),
    }))
    const { leaves, next, ...totals } = await this.#nextLeaves(
      backup,
      cursor,
      VERIFY_STEP_OBJECTS_MAX - problems.length,
    )
    const damaged: Damage[] = []
    await forEachConcurrently(
      leaves,
      CONCURRENT_OBJECTS,
      async ({ found, source, partitionCount, ...leaf }) => {
        const { topicId, partition } = contents.partitions[partitionCount]!
        const topic = contents.image.topics.get(topicId)!.name
        if (found === 'omitted') {
          const problem = wasUnavailable(leaf)
            ? 'The backup lacks this partition, which had no leader when it was made.'
            : `The backup lacks the offsets ${describeRanges([leaf])}, which could not be read when it was made.`
          problems.push({ topic, partition, problem })
          return
        }
        const error = found instanceof VltavaError ? found : await findObjectDamage(source, found)
        if (error === null) return
        problems.push({ topic, partition, problem: problemText(error.message) })
        damaged.push({
          topicId,
          topic,
          partition,
          startOffset: leaf.startOffset,
          endOffset: leaf.endOffset,
          error,
        })
      },
    )
    // This throws if the backup was deleted meanwhile, in which case missing objects are no damage.
    if (damaged.length > 0) await this.#catalog(store).find(manifest)
    const intactSince = damaged.length === 0 ? since : undefined
    if (this.#isOwn(backup))
      await this.#record(manifest.backupId, damaged, next === null ? intactSince : undefined)
    this.#lastOpened = next === null ? null : backup
    return { manifest, next: next && { ...next, intactSince }, ...totals, problems }
  }

  async #nextLeaves(
    backup: OpenBackup,
    cursor: VerifyCursor,
    leavesMax: number,
  ): Promise<{ leaves: PlacedLeaf[]; next: VerifyCursor | null; objectCount: number; sizeBytes: number }> {
    const leaves: PlacedLeaf[] = []
    const totals = { objectCount: 0, sizeBytes: 0 }
    for await (const leaf of this.#leavesFrom(backup, cursor)) {
      if (leaf.found !== 'omitted' && !(leaf.found instanceof VltavaError)) {
        totals.objectCount++
        totals.sizeBytes += leaf.found.sizeBytes
      }
      if (leaves.push(leaf) < leavesMax && totals.sizeBytes < STEP_BYTES) continue
      return { leaves, next: { partitionCount: leaf.partitionCount, offset: leaf.endOffset }, ...totals }
    }
    return { leaves, next: null, ...totals }
  }

  #isOwn({ store, manifest }: OpenBackup): boolean {
    const { stores, image } = this.#context
    return store === stores.own && manifest.clusterId === image().clusterId
  }

  /**
   * Records the damage that was found in the metadata, or clears the backup's recorded damage.
   * @param wholeSince the metadata offset at which the verification began; set only if it has ended without finding damage. Such a
   * verification says nothing about damage that was recorded after that offset.
   */
  async #record(backupId: string, damaged: readonly Damage[], wholeSince: number | undefined): Promise<void> {
    const { damage: reporter, image } = this.#context
    if (damaged.length === 0) {
      if (wholeSince !== undefined && image().backups.get(backupId)?.damage !== undefined)
        await this.#tryToRecord(() =>
          reporter.report({ type: 'backup-checked', backupId, findings: null, wholeSince }),
        )
      return
    }
    await reporter.requireOwnStore()
    const findings = { ...summarizeAffected(damaged), problem: damageText(damaged[0]!.error) }
    await this.#tryToRecord(async () => {
      await reporter.report({ type: 'backup-checked', backupId, findings, wholeSince: null })
      // A tiered partition may have the same objects, so have its remote log checked at those offsets too.
      for (const each of findings.partitions) await reporter.confirm(each, [each])
    })
  }

  /** A failure to record is only logged, because a verification is also useful without a controller. */
  async #tryToRecord(record: () => Promise<void>): Promise<void> {
    await record().catch((error: unknown) => {
      if (!(error instanceof VltavaError)) throw error
      this.#context.environment.log.warn('remote-damage-not-recorded', { reason: error.message })
    })
  }

  async #open({ token, url, backupId }: Request): Promise<OpenBackup> {
    const last = this.#lastOpened
    if (last?.token === token && last.manifest.backupId === backupId) return last
    const store = url === null ? await readyStore(this.#context) : this.#context.stores.open(url)
    const catalog = this.#catalog(store)
    if (url === null) return { token, store, ...(await this.#openOwn(catalog, backupId)) }
    const manifest = await catalog.find({ backupId })
    return { token, store, manifest, contents: await catalog.readContents(manifest) }
  }

  /**
   * Opens a backup of this cluster, by default the latest complete one. It looks the backup up in the metadata, because a listing of the
   * store would pass over one whose manifest is lost. Such a loss is recorded as damage.
   */
  async #openOwn(
    catalog: BackupCatalog,
    backupId: string | null,
  ): Promise<Pick<OpenBackup, 'manifest' | 'contents'>> {
    const backups = [...(await this.#context.freshImage()).backups.values()]
    const backup = backups.findLast(
      (each) => each.status === 'complete' && (backupId === null || each.backupId === backupId),
    )
    if (!backup?.manifest)
      throw new VltavaError(
        'BACKUP_NOT_FOUND',
        `This cluster has no complete backup${backupId === null ? '' : ` ${backupId}`}. \`vltava backup list\` shows its backups.`,
      )
    try {
      const manifest = await catalog.readManifest(backup.manifest)
      return { manifest, contents: await catalog.readContents(manifest) }
    } catch (error) {
      if (!(error instanceof VltavaError) || (error.code !== 'BACKUP_NOT_FOUND' && !isDamage(error)))
        throw error
      const { damage: reporter } = this.#context
      // Without the manifest, the partitions are unknown. `hasMore` says that any of them may be affected.
      const findings = { partitions: [], hasMore: true, problem: damageText(error) }
      await reporter.requireOwnStore()
      await this.#tryToRecord(() =>
        reporter.report({ type: 'backup-checked', backupId: backup.backupId, findings, wholeSince: null }),
      )
      throw new VltavaError('REMOTE_OBJECT_DAMAGED', error.message)
    }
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
      const { topicId, partition, range, omitted } = contents.partitions[partitionCount]!
      const directory = partitionDirectory(manifest.clusterId, topicId, partition)
      const source = {
        objects: new PartitionObjects({ store, directory }),
        cpu: this.#context.environment.cpu,
      }
      if (omitted !== undefined && offset < omitted.endOffset)
        yield { ...omitted, found: 'omitted', source, partitionCount }
      for await (const leaf of leavesOf(source, range, { startOffset: offset, endOffset: range.endOffset }))
        yield { ...leaf, source, partitionCount }
    }
  }

  #catalog(store: ObjectStore): BackupCatalog {
    return new BackupCatalog(store, this.#context.environment.cpu)
  }
}
