// A log in memory, and its objects in a store on virtual time.

import { seededRandom } from '../../../../src/base/random.ts'
import type { AbortedTransaction } from '../../../../src/core/log/aborted-transactions.ts'
import { partitionDirectory, type WriterTag } from '../../../../src/core/object-storage/object-names.ts'
import { nextOffsetOf } from '../../../../src/formats/record/batch-format.ts'
import {
  type ManifestContext,
  type ObjectSource,
  type RangeChange,
  updateRange,
  type WrittenObject,
  writeObject,
} from '../../../../src/io/object-storage/log/object-writer.ts'
import { PartitionObjects } from '../../../../src/io/object-storage/log/partition-objects.ts'
import {
  RemoteLogReader,
  type RemoteRead,
  type RemoteReadRequest,
} from '../../../../src/io/object-storage/log/remote-log-reader.ts'
import { MemoryObjectStore } from '../../../../src/io/object-storage/store/memory-store.ts'
import { createNodeCpu } from '../../../../src/io/platform/node/node-cpu.ts'
import { ReadBuffers } from '../../../../src/io/storage/segment/read-buffers.ts'
import { TailCacheBudget } from '../../../../src/io/storage/segment/tail-cache.ts'
import { emptyRange, type RemoteRange } from '../../../../src/model/object-storage/remote-log.ts'
import { ManualClock } from '../../../../src/testing/process/manual-clock.ts'
import { id128, TOPIC } from '../../../core/metadata/cluster-fixture.ts'
import { batchOf, TIME_MS } from '../../../formats/record/batches.ts'
import { toArray } from '../../../support/promises.ts'

export const KIB = 1024
export const MIB = 1024 * KIB
export const CLUSTER = id128('cluster')
export const DIRECTORY = partitionDirectory(CLUSTER, TOPIC, 0)
export const DAMAGED = { code: 'REMOTE_OBJECT_DAMAGED' }
export const UNAVAILABLE = { code: 'REMOTE_STORAGE_UNAVAILABLE' }

/** Overwrites whatever is recycled at once, however small, so that every test notices a later use. */
class ScrubbedBuffers extends ReadBuffers {
  override recycle(views: readonly Uint8Array[]): void {
    for (const view of views) view.fill(0xee)
    super.recycle(views)
  }
}

export class StoredLog {
  readonly buffers = new ScrubbedBuffers(new TailCacheBudget(64 * MIB))
  readonly clock = new ManualClock()
  readonly environment = { cpu: createNodeCpu(), clock: this.clock, random: seededRandom(1) }
  readonly store = new MemoryObjectStore({ clock: this.clock })
  readonly bucket = this.store.bucket
  readonly batches: Uint8Array[] = []
  readonly aborted: AbortedTransaction[] = []
  objects = new PartitionObjects({ store: this.store, directory: DIRECTORY })
  reader = new RemoteLogReader(this.environment.cpu, this.environment.clock, 64 * MIB, this.buffers)
  range: RemoteRange = emptyRange(0)
  tag: WriterTag = { leaderEpoch: 0, version: 1 }
  fanOut = 3

  get context(): ManifestContext {
    const { objects, tag, environment, reader, fanOut } = this
    return { objects, tag, environment, reader, fanOut }
  }

  get endOffset(): number {
    return this.batches.length === 0 ? 0 : nextOffsetOf(this.batches.at(-1)!, 0)
  }

  /** Each batch has one record for each timestamp. */
  produce(count: number, { valueBytes = 10, timestamps = [TIME_MS] } = {}): this {
    for (let i = 0; i < count; i++) {
      const value = new Uint8Array(valueBytes).fill(this.endOffset)
      const records = timestamps.map((timestampMs) => ({ key: null, value, timestampMs }))
      this.batches.push(batchOf(records, { baseOffset: this.endOffset, leaderEpoch: this.tag.leaderEpoch }))
    }
    return this
  }

  batchesFrom(offset: number): Uint8Array[] {
    return this.batches.filter((batch) => nextOffsetOf(batch, 0) > offset)
  }

  write(source: Partial<ObjectSource> = {}): Promise<WrittenObject> {
    return this.run(
      writeObject(this.context, {
        baseOffset: this.range.endOffset,
        endOffset: this.endOffset,
        maxBytes: Number.POSITIVE_INFINITY,
        read: (offset) => [Buffer.concat(this.batchesFrom(offset).slice(0, 5))],
        release: (batches) => (source.read === undefined ? this.buffers.recycle(batches) : undefined),
        abortedIn: () => this.aborted,
        ...source,
      }),
    )
  }

  async update(change: RangeChange): Promise<RemoteRange> {
    this.range = await this.run(updateRange(this.context, this.range, change))
    return this.range
  }

  /** Uploads the rest of the log, with one manifest for each object. */
  async upload(source: Partial<ObjectSource> = {}): Promise<this> {
    while (this.range.endOffset < this.endOffset) await this.update({ append: [await this.write(source)] })
    return this
  }

  /** Starts again with an empty cache, and counts the GETs from here. */
  resetReader(cacheBytes = 64 * MIB): void {
    this.reader = new RemoteLogReader(this.environment.cpu, this.environment.clock, cacheBytes, this.buffers)
    this.bucket.requests.get = 0
  }

  startRead(offset: number, request: Partial<RemoteReadRequest> = {}): RemoteRead | Promise<RemoteRead> {
    return this.reader.read(this.objects, this.range, {
      offset,
      maxBytes: MIB,
      atLeastOneBatch: true,
      ...request,
    })
  }

  async read(offset: number, request: Partial<RemoteReadRequest> = {}): Promise<RemoteRead> {
    return this.run(this.startRead(offset, request))
  }

  /** Whether a scan of the range returns exactly the bytes of the log. */
  async isReadable(range = this.range): Promise<boolean> {
    const reads = await this.run(toArray(this.reader.scan(this.objects, range)))
    const expected = this.batchesFrom(range.startOffset).filter(
      (batch) => nextOffsetOf(batch, 0) <= range.endOffset,
    )
    return Buffer.concat(reads.flatMap(({ batches }) => batches)).equals(Buffer.concat(expected))
  }

  keys(extension: string): string[] {
    return this.bucket.keys().filter((key) => key.endsWith(extension))
  }

  /** Advances the clock until the work has settled. */
  async run<T>(work: T | Promise<T>): Promise<T> {
    let isSettled = false
    const onSettled = (): void => {
      isSettled = true
    }
    Promise.resolve(work).then(onSettled, onSettled)
    for (let step = 0; step < 100_000; step++) {
      await new Promise(setImmediate)
      if (isSettled) return work
      const nowMs = this.clock.monotonicMs()
      this.clock.advance((this.clock.nextTimerMs ?? nowMs) - nowMs)
    }
    throw new Error('The work never ended.')
  }

  pass(ms: number): Promise<void> {
    return this.run(new Promise<void>((resolve) => this.clock.setTimer(ms, resolve)))
  }
}
