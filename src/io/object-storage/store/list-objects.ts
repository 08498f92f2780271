import type { ObjectInfo, ObjectStore } from './object-store.ts'

/** Every object below the prefix, in no particular order. Only one page is in memory. */
export async function* listObjects(store: ObjectStore, prefix: string): AsyncGenerator<ObjectInfo> {
  let token: string | null = null
  do {
    const page = await store.list(prefix, { token })
    yield* page.objects
    token = page.nextToken
  } while (token !== null)
}

/** Whole pages, joined until they have at least `batchKeys` objects. */
export async function* listInBatches(
  store: ObjectStore,
  prefix: string,
  batchKeys: number,
): AsyncGenerator<ObjectInfo[]> {
  const objects: ObjectInfo[] = []
  let token: string | null = null
  do {
    const page = await store.list(prefix, { token })
    objects.push(...page.objects)
    token = page.nextToken
    if (objects.length >= batchKeys) yield objects.splice(0)
  } while (token !== null)
  if (objects.length > 0) yield objects
}
