// The empty file `has-transactions` in a log's directory. It is made durable before the log's first transactional batch is written. Startup
// does not read old or corrupt batches. If the file is absent, startup knows that none of those batches belongs to an open transaction,
// which would hold back the last stable offset.
import { batchSizeOf, isTransactional } from '../../../formats/record/batch-format.ts'
import { type FileSystem, joinPath } from '../files/file-system.ts'

export const TRANSACTIONS_FLAG_FILE = 'has-transactions'

interface LogLocation {
  readonly fileSystem: FileSystem
  readonly directory: string
}

export class TransactionsFlag {
  readonly #location: LogLocation
  #isSet: boolean

  constructor(location: LogLocation, isSet: boolean) {
    this.#location = location
    this.#isSet = isSet
  }

  get isSet(): boolean {
    return this.#isSet
  }

  mustSetBefore(batches: Uint8Array): boolean {
    if (this.#isSet) return false
    for (let at = 0; at < batches.length; at += batchSizeOf(batches, at))
      if (isTransactional(batches, at)) return true
    return false
  }

  async set(): Promise<void> {
    if (this.#isSet) return
    const { fileSystem, directory } = this.#location
    const handle = await fileSystem.open(joinPath(directory, TRANSACTIONS_FLAG_FILE), 'create')
    await handle.close()
    await fileSystem.syncDirectory(directory)
    this.#isSet = true
  }
}
