import { VltavaError } from '../../../model/errors.ts'
import type { ObjectStore } from './object-store.ts'

/** Runs a request, and may delay or repeat it. `sizeBytes` is 0 if the size of the response is small or unknown. */
export type ReadRunner = <Result>(request: () => Promise<Result>, sizeBytes: number) => Promise<Result>

/**
 * Wraps a store so that its `get` and `head` go through `run`. If an object is shorter than the requested range, `run` does not see the
 * error, because no retry can fix it.
 */
export function withReadsThrough(store: ObjectStore, run: ReadRunner): ObjectStore {
  return {
    url: store.url,
    async get(key, range) {
      const request = (): Promise<Awaited<ReturnType<ObjectStore['get']>> | VltavaError> =>
        store.get(key, range).catch((error: unknown) => {
          if (error instanceof VltavaError && error.code === 'REMOTE_OBJECT_DAMAGED') return error
          throw error
        })
      const result = await run(request, range?.length ?? 0)
      if (result instanceof VltavaError) throw result
      return result
    },
    head: (key) => run(() => store.head(key), 0),
    put: (key, body) => store.put(key, body),
    delete: (key) => store.delete(key),
    list: (prefix, options) => store.list(prefix, options),
    close: () => store.close(),
  }
}
