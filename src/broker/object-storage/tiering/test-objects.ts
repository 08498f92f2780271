// The objects with which a broker tests its store. A bucket may forbid deletions, as those for backups often do. That is no
// reason not to use it, but its test objects must not pile up.
import { equalBytes, toBase64Url } from '../../../base/bytes.ts'
import { type Random, randomBytes } from '../../../base/random.ts'
import {
  isRefusal,
  listObjects,
  type ObjectStore,
  unavailableError,
} from '../../../io/object-storage/store/object-store.ts'

const OBJECT_BYTES = 16
/** If this number of test objects cannot be deleted, the broker reuses one instead of writing another. */
const LEFTOVERS_MAX = 2

export class TestObjects {
  readonly #store: ObjectStore
  readonly #directory: string
  readonly #random: Random
  /** The keys that may exist. */
  readonly #keys = new Set<string>()
  #hasListed = false
  #hasCheckedReads = false
  #refusal: string | null = null

  constructor(store: ObjectStore, directory: string, random: Random) {
    this.#store = store
    this.#directory = directory
    this.#random = random
  }

  /** The store's response, if it refused the last deletion. */
  get refusal(): string | null {
    return this.#refusal
  }

  /**
   * Deletes the earlier test objects, writes a new one, and resolves to its key. If too many could not be deleted, it resolves to the key
   * of one of those instead.
   */
  async write(): Promise<string> {
    // Ignore a failed first listing: a store in a local directory does not exist before its first write. Any other failure comes again
    // below.
    if (!this.#hasListed) await this.#list().catch(() => {})
    await this.deleteAll()
    if (this.#keys.size >= LEFTOVERS_MAX) await this.#list()
    if (this.#keys.size >= LEFTOVERS_MAX) return await this.#reuse([...this.#keys][0]!)
    const bytes = randomBytes(this.#random, OBJECT_BYTES)
    const key = this.#directory + toBase64Url(bytes)
    await this.#store.put(key, bytes)
    this.#keys.add(key)
    if (!this.#hasCheckedReads) await this.#checkReads(key, bytes)
    return key
  }

  /** Rejects if the store fails, but not if it refuses. */
  async deleteAll(): Promise<void> {
    let refusal: string | null = null
    for (const key of [...this.#keys]) {
      try {
        await this.#store.delete(key)
        this.#keys.delete(key)
      } catch (error) {
        if (!isRefusal(error)) throw error
        refusal = this.withoutNames(error.message)
      }
    }
    this.#refusal = refusal
  }

  /** Removes the random names of test objects from a message, so that a lasting problem keeps its text and is logged once. */
  withoutNames(text: string): string {
    return text.replaceAll(new RegExp(`${this.#directory}[\\w-]+`, 'g'), 'a test object')
  }

  /** Also finds the objects that earlier runs of this broker left behind. */
  async #list(): Promise<void> {
    const keys: string[] = []
    for await (const { key } of listObjects(this.#store, this.#directory)) keys.push(key)
    this.#keys.clear()
    for (const key of keys) this.#keys.add(key)
    this.#hasListed = true
  }

  async #reuse(key: string): Promise<string> {
    if ((await this.#store.head(key)) !== null) return key
    throw this.#inconsistencyError('return what it lists')
  }

  async #checkReads(key: string, bytes: Uint8Array): Promise<void> {
    const read = await this.#store.get(key, { position: 1, length: bytes.length - 2 })
    if (read === null || !equalBytes(read, bytes.subarray(1, -1)))
      throw this.#inconsistencyError('return what was just written')
    await this.#list()
    if (!this.#keys.has(key)) {
      this.#keys.add(key)
      throw this.#inconsistencyError('list what was just written')
    }
    this.#hasCheckedReads = true
  }

  #inconsistencyError(failure: string): Error {
    return unavailableError(this.#store.url, `it does not ${failure}. Use a strongly consistent store.`)
  }
}
