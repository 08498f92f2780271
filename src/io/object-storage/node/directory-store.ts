// An object store in a directory, which several brokers may share. A put writes a file in `.incoming`, syncs it, renames it to its
// key, and syncs the directories above it. So a key changes as a whole, and survives a power loss once the put has resolved.

import { randomUUID } from 'node:crypto'
import {
  type FileHandle,
  mkdir,
  open,
  readdir,
  readFile,
  rename,
  rmdir,
  stat,
  unlink,
} from 'node:fs/promises'
import { dirname, join, resolve } from 'node:path'
import { fileURLToPath } from 'node:url'
import type { Bytes } from '../../../base/bytes.ts'
import type { Clock } from '../../../base/clock.ts'
import { messageWithCauses } from '../../../base/errors.ts'
import { VltavaError } from '../../../model/errors.ts'
import { retryWhileBusy } from '../../storage/files/node-busy-files.ts'
import {
  type ByteRange,
  checkKey,
  checkPrefix,
  type ListOptions,
  type ObjectInfo,
  type ObjectPage,
  type ObjectStore,
  refusalError,
  type StoreOperation,
  type StreamedBody,
  shortObjectError,
  unavailableError,
  WHOLE_OBJECT_MAX_BYTES,
} from '../store/object-store.ts'
import { isValidKey } from '../store/store-url.ts'
import { type WatchedCall, WatchedCalls } from './watched-calls.ts'

/**
 * The most file operations of one store that run at once. On a hung network mount, each blocks a thread of libuv's pool, and the broker's
 * own disk needs that pool.
 */
const THREADS_MAX = 2
/** The most bytes of one read, or between two syncs. The call's timeout sees no progress during such a step, so it must be short. */
const STEP_BYTES = 8 * 1024 * 1024
const PAGE_SIZE = 1_000
const RENAME_ATTEMPTS = 10
const ABANDONED_AFTER_MS = 86_400_000
/** Backups contain credentials, so other users get no access. */
const DIRECTORY_MODE = 0o770
const FILE_MODE = 0o660

/** Runs one file system operation of a call when it is its turn (THREADS_MAX), and counts its end as progress for the call's timeout. */
type Io = <Value>(operation: () => Promise<Value>) => Promise<Value>

export class DirectoryStore implements ObjectStore {
  readonly url: string
  readonly #root: string
  readonly #incoming: string
  readonly #clock: Clock
  readonly #calls: WatchedCalls
  readonly #waitingForThread = new Set<() => void>()
  #busyThreads = 0
  /** `.incoming` is created only once. If it vanishes, the directory was unmounted, and must not be mistaken for an empty store. */
  #hasIncoming = false

  constructor(url: string, clock: Clock, timeoutMs: number) {
    this.url = url
    try {
      this.#root = resolve(fileURLToPath(url))
    } catch (error) {
      const remedy = process.platform === 'win32' ? ' Name the drive, as in file:///C:/vltava-store.' : ''
      throw new VltavaError(
        'INVALID_CONFIG',
        `${url} names no directory: ${messageWithCauses(error)}.${remedy}`,
      )
    }
    this.#incoming = join(this.#root, '.incoming')
    this.#clock = clock
    this.#calls = new WatchedCalls(url, clock, timeoutMs)
  }

  put(key: string, body: Uint8Array | StreamedBody): Promise<void> {
    return this.#run('put', key, async (io, call) => {
      await (this.#hasIncoming ? this.#requireRoot(io) : this.#prepare(io))
      const temporary = join(this.#incoming, randomUUID())
      const path = join(this.#root, key)
      const file = await io(() => open(temporary, 'wx', FILE_MODE))
      try {
        try {
          await writeSynced(io, file, call.slices(body, 'send'))
        } finally {
          await this.#onThread(() => file.close())
        }
        await io(() => retryWhileBusy(() => moveIntoPlace(temporary, path)))
      } catch (error) {
        await this.#onThread(() => unlink(temporary)).catch(() => {})
        throw error
      }
      await syncParents(io, path, this.#root)
    })
  }

  get(key: string, range?: ByteRange): Promise<Bytes | null> {
    return this.#run('get', key, async (io) => {
      const file = await io(() => retryWhileBusy(() => open(join(this.#root, key), 'r')).catch(nullIfMissing))
      if (file === null) return this.#requireRoot(io)
      try {
        const stats = await io(() => file.stat())
        if (!stats.isFile()) return null
        const wanted = range ?? { position: 0, length: stats.size }
        if (wanted.position + wanted.length > stats.size) throw shortObjectError(this.url, key, wanted)
        if (range === undefined && stats.size > WHOLE_OBJECT_MAX_BYTES)
          throw new Error(`the object has more than ${WHOLE_OBJECT_MAX_BYTES} bytes`)
        const bytes = range?.into ?? new Uint8Array(wanted.length)
        for (let filled = 0; filled < bytes.length; ) {
          const length = Math.min(STEP_BYTES, bytes.length - filled)
          const { bytesRead } = await io(() => file.read(bytes, filled, length, wanted.position + filled))
          if (bytesRead === 0) throw shortObjectError(this.url, key, wanted)
          filled += bytesRead
        }
        return bytes
      } finally {
        await this.#onThread(() => file.close())
      }
    })
  }

  head(key: string): Promise<ObjectInfo | null> {
    return this.#run('head', key, async (io) => (await this.#info(io, key)) ?? this.#requireRoot(io))
  }

  delete(key: string): Promise<void> {
    return this.#run('delete', key, async (io) => {
      const path = join(this.#root, key)
      await io(() => retryWhileBusy(() => unlink(path)).catch(nullIfMissing))
      await this.#requireRoot(io)
      await syncParents(io, path, dirname(path))
      // Prunes directories up to the first that is not empty.
      await io(async () => {
        for (let parent = dirname(path); parent !== this.#root; parent = dirname(parent)) await rmdir(parent)
      }).catch(() => {})
    })
  }

  list(prefix: string, { token, shallow = false }: ListOptions = {}): Promise<ObjectPage> {
    return this.#run('list', prefix, async (io) => {
      const entries: string[] = []
      for await (const entry of this.#walk(io, prefix, token ?? '', shallow))
        if (entries.push(entry) === PAGE_SIZE) break
      const objects: ObjectInfo[] = []
      for (const entry of entries) {
        const info = entry.endsWith('/') ? null : await this.#info(io, entry)
        if (info !== null) objects.push(info)
      }
      await this.#requireRoot(io)
      const nextToken = entries.length === PAGE_SIZE ? entries.at(-1)! : null
      return { objects, directories: entries.filter((entry) => entry.endsWith('/')), nextToken }
    })
  }

  close(): void {
    this.#calls.close()
  }

  /** Yields the keys above `after`, in sorted order. With `shallow`, a directory that has any object stands for all of them. */
  async *#walk(io: Io, prefix: string, after: string, shallow: boolean): AsyncGenerator<string> {
    const found = await io(() =>
      retryWhileBusy(() => readdir(join(this.#root, prefix), { withFileTypes: true })).catch(nullIfMissing),
    )
    const entries = (found ?? [])
      .filter(({ name }) => isValidKey(name))
      .map((entry) => prefix + entry.name + (entry.isDirectory() ? '/' : ''))
      .filter((entry) => entry > after || (!shallow && entry.endsWith('/') && after.startsWith(entry)))
    for (const entry of entries.sort()) {
      if (!entry.endsWith('/')) yield entry
      else if (!shallow) yield* this.#walk(io, entry, after, shallow)
      else if (!(await this.#walk(io, entry, after, shallow).next()).done) yield entry
    }
  }

  async #info(io: Io, key: string): Promise<ObjectInfo | null> {
    const stats = await io(() => retryWhileBusy(() => stat(join(this.#root, key))).catch(nullIfMissing))
    return stats?.isFile() === true ? { key, sizeBytes: stats.size } : null
  }

  /**
   * Resolves to null if the store's directory is there, and throws if it is not. Only in the first case does a missing file mean a missing
   * key.
   */
  async #requireRoot(io: Io): Promise<null> {
    const stats = await io(() => stat(this.#hasIncoming ? this.#incoming : this.#root).catch(nullIfMissing))
    if (stats?.isDirectory() === true) return null
    throw unavailableError(
      this.url,
      this.#hasIncoming
        ? 'the directory was unmounted or deleted. Mount it again, or restart the broker if it was replaced on purpose.'
        : 'the directory does not exist. Correct the URL, or mount the directory.',
    )
  }

  /** Creates the store, and deletes the partial files of crashed brokers. */
  async #prepare(io: Io): Promise<void> {
    if (await io(() => isInPrivateTmp(this.#root)))
      throw unavailableError(
        this.url,
        "it is in the service's PrivateTmp, which systemd erases at every stop. Use another directory, such as /var/lib/vltava-store.",
      )
    const created = await io(() => mkdir(this.#incoming, { recursive: true, mode: DIRECTORY_MODE }))
    if (created !== undefined) await syncParents(io, this.#incoming, dirname(created))
    this.#hasIncoming = true
    for (const name of await io(() => readdir(this.#incoming))) {
      const path = join(this.#incoming, name)
      const stats = await io(() => stat(path).catch(nullIfMissing))
      if (stats?.isFile() === true && this.#clock.wallMs() - stats.mtimeMs > ABANDONED_AFTER_MS)
        await io(() => unlink(path).catch(nullIfMissing))
    }
  }

  async #run<Value>(
    name: StoreOperation,
    key: string,
    work: (io: Io, call: WatchedCall) => Promise<Value>,
  ): Promise<Value> {
    if (name === 'list') checkPrefix(key)
    else checkKey(key)
    const result = await this.#calls.run((call) =>
      work((operation) => this.#onThread(operation, call.signal).finally(() => call.progress()), call),
    )
    if ('value' in result) return result.value
    if (result.failure instanceof VltavaError) throw result.failure
    // Cut off the path that Node appends to the message. For a put, it is the random name of the temporary file.
    const reason = messageWithCauses(result.failure).replace(/, \w+ '.*/, '')
    const toError = /^(EACCES|EPERM)\b/.test(reason) ? refusalError : unavailableError
    throw toError(
      this.url,
      `${name} of ${key} failed: ${reason}. Check the directory's mount, permissions and free space.`,
    )
  }

  /** Runs the operation once fewer than THREADS_MAX others run. One that ends passes its turn directly to the oldest waiter. */
  async #onThread<Value>(operation: () => Promise<Value>, signal?: AbortSignal): Promise<Value> {
    signal?.throwIfAborted()
    if (this.#busyThreads < THREADS_MAX) this.#busyThreads++
    else {
      await new Promise<void>((proceed, reject) => {
        const giveUp = (): void => {
          this.#waitingForThread.delete(takeOver)
          reject(signal?.reason)
        }
        const takeOver = (): void => {
          this.#waitingForThread.delete(takeOver)
          signal?.removeEventListener('abort', giveUp)
          proceed()
        }
        this.#waitingForThread.add(takeOver)
        signal?.addEventListener('abort', giveUp)
      })
    }
    try {
      return await operation()
    } finally {
      const [next] = this.#waitingForThread
      if (next === undefined) this.#busyThreads--
      else next()
    }
  }
}

function nullIfMissing(error: unknown): null {
  const { code } = error as NodeJS.ErrnoException
  if (code === 'ENOENT' || code === 'ENOTDIR') return null
  throw error
}

async function writeSynced(io: Io, file: FileHandle, slices: AsyncIterable<Uint8Array>): Promise<void> {
  let unsyncedBytes = 0
  for await (const slice of slices) {
    await io(() => file.writeFile(slice))
    unsyncedBytes += slice.length
    if (unsyncedBytes < STEP_BYTES) continue
    await io(() => file.datasync())
    unsyncedBytes = 0
  }
  await io(() => file.sync())
}

/** Creates the directory of `path`, and renames the file. It retries, because a concurrent delete can prune the directory in between. */
async function moveIntoPlace(temporary: string, path: string): Promise<void> {
  for (let attempt = 1; ; attempt++) {
    try {
      await mkdir(dirname(path), { recursive: true, mode: DIRECTORY_MODE })
      return await rename(temporary, path)
    } catch (error) {
      if (attempt === RENAME_ATTEMPTS) throw error
      nullIfMissing(error)
    }
  }
}

/** Syncs every directory up to `top`, because another broker may have created one without having synced it yet. */
async function syncParents(io: Io, path: string, top: string): Promise<void> {
  // Windows cannot sync a directory.
  if (process.platform === 'win32') return
  for (let child = path; child.length > top.length; child = dirname(child)) {
    await io(async () => {
      const directory = await open(dirname(child), 'r').catch(nullIfMissing)
      try {
        await directory?.sync()
      } finally {
        await directory?.close()
      }
    })
  }
}

/**
 * Whether the absolute path is in the `PrivateTmp` of Vltava's systemd unit, a /tmp that systemd erases whenever the service stops. That of
 * another service, such as a CI runner, does not count, because tests may keep a store there.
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
